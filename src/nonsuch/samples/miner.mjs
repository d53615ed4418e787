// Mines in a contest: node miner.mjs HOST PORT CODE
import { createHash } from 'node:crypto';
import { createConnection } from 'node:net';
import { createInterface } from 'node:readline';

const [host, port, code, rest = 0] = process.argv.slice(2); // rest: seconds between two tries
let server, name, work;
let nonce = 0;

function connect() {
  server = createConnection(Number(port), host);
  server.write(`HELLO ${code}\n`);
  createInterface({ input: server }).on('line', read).on('error', () => {});
  server.on('error', error => console.log(error.code));
  server.on('close', () => {
    console.log('no connection; trying again in 2 s');
    name = work = undefined;
    setTimeout(connect, 2000);
  });
}

function read(line) {
  console.log('<', line);
  const words = line.split(' ');
  if (line.startsWith('NO') && !name) process.exit(1); // HELLO was refused
  if (line.startsWith('OK task')) name = words[3];
  if (line.startsWith('WORK')) work = { first: words[1], bits: BigInt(words[2]) };
  if (line.startsWith('NO pause') || line.startsWith('NO end')) work = undefined;
}

function search() {
  for (let tries = rest > 0 ? 1 : 1000; work && tries > 0; tries--) {
    const text = `${work.first} ${name} ${nonce++}`;
    const hash = createHash('sha256').update(text).digest('hex');
    if (BigInt('0x' + hash) >> (256n - work.bits) === 0n) {
      server.write(`BLOCK ${text}\n`);
      work = undefined; // wait for the next line with WORK
    }
  }
  setTimeout(search, work ? 1000 * rest : 20); // meanwhile, lines are read
}

connect();
search();
