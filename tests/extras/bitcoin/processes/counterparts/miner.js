// A miner with other people's code: `node miner.js PORT USER`. It prints the answer to its first
// share. stratum-client reads the pool's messages, and the header is put together here.
'use strict';

const { createHash } = require('crypto');
const connect = require('stratum-client');

const EASIEST = 0xffff * 2 ** 208; // the target of difficulty 1

const [port, user] = process.argv.slice(2);

function sha256d(data) {
  const once = createHash('sha256').update(data).digest();
  return createHash('sha256').update(once).digest();
}

const reversed = hex => Buffer.from(hex, 'hex').reverse();

function headerOf(work, extranonce2) {
  const coinbase = work.coinb1 + work.extraNonce1 + extranonce2 + work.coinb2;
  let root = sha256d(Buffer.from(coinbase, 'hex'));
  for (const branch of work.merkle_branch)
    root = sha256d(Buffer.concat([root, Buffer.from(branch, 'hex')]));
  const parent = Buffer.from(work.prevhash, 'hex').swap32();
  const end = [reversed(work.ntime), reversed(work.nbits), Buffer.alloc(4)];
  return Buffer.concat([reversed(work.version), parent, root, ...end]);
}

function search(work) {
  const extranonce2 = '00'.repeat(work.extraNonce2Size);
  const header = headerOf(work, extranonce2);
  for (let nonce = 0; ; nonce++) {
    header.writeUInt32LE(nonce, 76);
    const hash = Number('0x' + sha256d(header).reverse().toString('hex'));
    if (EASIEST / hash >= work.miningDiff)
      return { extranonce2, nonce: nonce.toString(16).padStart(8, '0') };
  }
}

function end(answer) {
  console.log(answer);
  process.exit();
}

const client = connect({
  server: '127.0.0.1',
  port: Number(port),
  worker: user,
  autoReconnectOnError: false,
  onNewMiningWork: work => client.submit({
    client: client.client,
    worker_name: user,
    job_id: work.jobId,
    ntime: work.ntime,
    ...search(work)
  }),
  onAuthorizeFail: error => end(`refused: ${error}`),
  onSubmitWorkSuccess: () => end('accepted'),
  onSubmitWorkFail: error => end(`refused: ${error}`)
});
