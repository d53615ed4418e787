// bcoin as a regtest node: `node node.js PORT PASSWORD`. It connects to no other node.
'use strict';

const { FullNode } = require('bcoin');

const ADDRESS = 'rb1qw508d6qejxtdg4y5r3zarvary0c5xw7k38f4sn'; // BIP 173's key, as bcoin writes it
const BLOCKS = 450; // SegWit begins on this chain after 432

async function main(port, password) {
  const node = new FullNode({
    network: 'regtest',
    memory: true,
    workers: false,
    listen: false,
    httpHost: '127.0.0.1',
    httpPort: Number(port),
    apiKey: password
  });
  await node.open();
  await node.rpc.execute({ method: 'generatetoaddress', params: [BLOCKS, ADDRESS] });
  console.log('ready');
}

main(...process.argv.slice(2));
