// A session of the npm package etcd3, for run_session.py.
//
// usage: node session.js ADDRESS,ADDRESS,ADDRESS

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import { noop } from 'cockatiel';
import { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError, IOptions, Watcher } from 'etcd3';

// Milliseconds in which anything must have happened, on a busy machine too.
const PATIENCE = 60_000;

// The directory with the certificates, under run_session.py --secure.
const SECURE = process.env.SESSION_CERTIFICATES;
const SCHEME = SECURE ? 'https' : 'http';

/** Without a user, the certificate names one. */
function credentials(user?: string): Partial<IOptions> {
  if (!SECURE) {
    return {};
  }
  const read = (name: string) => readFileSync(`${SECURE}/${name}`);
  return {
    credentials: { rootCertificate: read('members.pem'), certChain: read('guest.pem'), privateKey: read('guest.key') },
    auth: user ? { username: user, password: `${user}-secret` } : undefined,
  };
}

const step = (name: string) => console.log('step', name);

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function ask(what: string): Promise<string> {
  console.log(what);
  return (await answers.next()).value;
}

async function wait(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + PATIENCE;
  while (!(await holds())) {
    assert(Date.now() < end, `not in ${PATIENCE} ms: ${what}`);
    await sleep(20);
  }
}

type Event = { revision: number; value: string };

/** What happens to a key, as a watcher tells it. */
function record(watcher: Watcher): Event[] {
  const events: Event[] = [];
  watcher.on('put', kv => events.push({ revision: Number(kv.mod_revision), value: kv.value.toString() }));
  return events;
}

/** Puts the numbers from 0 up into one key, each once, whatever becomes of it. */
class Writer {
  readonly revisions = new Map<string, number>();
  readonly unknown = new Set<string>();
  private over = false;
  private readonly end: Promise<void>;

  /** The client must not repeat what has failed. */
  constructor(private readonly client: Etcd3) {
    this.end = this.run();
  }

  private async run(): Promise<void> {
    for (let number = 0; !this.over; ++number) {
      const value = String(number);
      try {
        const answer = await this.client.put('count').value(value).options({ deadline: Date.now() + 5000 });
        this.revisions.set(value, Number(answer.header.revision));
      } catch (error) {
        console.log(`put ${value}: ${error}`);
        this.unknown.add(value);
        await sleep(20);
      }
    }
  }

  goOn(count: number): Promise<void> {
    const soFar = this.revisions.size;
    return wait(`${count} more puts`, () => this.revisions.size >= soFar + count);
  }

  stop(): Promise<void> {
    this.over = true;
    return this.end;
  }

  /** Whether the events are what this writer was told, in their order, and each once. */
  check(events: Event[]): void {
    events.slice(1).forEach((event, at) => assert(event.revision > events[at].revision, 'out of order, or twice'));
    const seen = new Map(events.map(event => [event.value, event.revision]));
    assert.equal(seen.size, events.length, 'a value was put twice');
    for (const [value, revision] of this.revisions) {
      assert.equal(seen.get(value), revision, `the revision at which ${value} is seen`);
    }
    for (const value of seen.keys()) {
      assert(this.revisions.has(value) || this.unknown.has(value), `${value} was never put`);
    }
  }
}

async function keysAndTransactions(client: Etcd3): Promise<void> {
  step('puts, gets and ranges');
  await client.put('fruit/apple').value('red');
  assert.equal((await client.put('fruit/apple').value('green').getPrevious()).value.toString(), 'red');
  await client.put('fruit/banana').value('yellow');
  await client.put('fruit/cherry').value('black');
  assert.equal(await client.get('fruit/apple'), 'green');
  assert.equal(await client.get('fruit/none'), null);
  const fruit = () => client.getAll().prefix('fruit/');
  assert.deepEqual(await fruit(), { 'fruit/apple': 'green', 'fruit/banana': 'yellow', 'fruit/cherry': 'black' });
  assert.deepEqual(await fruit().sort('Value', 'Ascend').limit(2).keys(), ['fruit/cherry', 'fruit/apple']);
  assert.equal(await fruit().count(), 3);
  assert.equal((await client.delete().prefix('fruit/')).deleted, '3');

  step('transactions');
  const once = () => client.if('once', 'Create', '==', 0).then(client.put('once').value('a')).else(client.get('once'));
  assert.equal((await once().commit()).succeeded, true);
  const second = await once().commit();
  assert.equal(second.succeeded, false);
  assert.equal(second.responses[0].response_range.kvs[0].value.toString(), 'a');
  await Promise.all(Array.from({ length: 5 }, () => client.stm({ retries: 20 }).transact(async tx => {
    await tx.put('sum').value(((await tx.get('sum').number()) ?? 0) + 1);
  })));
  assert.equal(await client.get('sum').number(), 5);
}

async function main(): Promise<void> {
  const hosts = process.argv[2].split(',').map(address => `${SCHEME}://${address}`);
  const connect = (options: Partial<IOptions> = {}) => new Etcd3({ hosts, ...credentials('app'), ...options });
  const client = connect();
  await keysAndTransactions(client);

  if (SECURE) {
    step('users may do what their roles permit, and no more');
    const guest = connect(credentials());
    assert.equal(await guest.get('once'), 'a');
    await assert.rejects(async () => guest.put('once').value('x'), /permission denied/);
    await assert.rejects(async () => client.put('zone').value('x'), /permission denied/);
  }

  step('the leader dies while keys are written and watched');
  const began = (await client.put('began').value('')).header.revision;
  const watch = (from: Etcd3) => from.watch().key('count').startRevision(began).create();
  // One of them loses its member for a while.
  const singles = hosts.map(host => watch(connect({ hosts: host, faultHandling: { host: () => noop } })));
  const watches = (await Promise.all([watch(client), ...singles])).map(record);

  const lease = client.lease(60, { autoKeepAlive: false });
  await lease.put('leased').value('x');
  const granted = Date.now();
  const kept = client.lease(5);
  let lost: unknown;
  kept.on('lost', error => (lost = error));
  await kept.put('kept').value('x');
  const lock = client.lock('lock').ttl(60);
  await lock.acquire();
  const election = client.election('office', 60);
  const officer = election.campaign('first');
  await officer.wait();
  const successor = election.campaign('second');
  let elected = false;
  successor.on('elected', () => (elected = true));

  const writer = new Writer(connect({ faultHandling: { global: noop, host: () => noop } }));
  await writer.goOn(30);
  const killed = await ask('kill');
  await writer.goOn(30);

  step('leases live on, and no longer than they should');
  await sleep(Math.max(0, granted + 6000 - Date.now())); // the kept one would have ended
  const before = (Date.now() - granted) / 1000;
  const left = Number((await client.leaseClient.leaseTimeToLive({ ID: await lease.grant() })).TTL);
  const after = (Date.now() - granted) / 1000;
  assert(left <= 61 - before && left >= 57 - after, `${left} s are left of 60 after ${before} s`);
  assert.equal(lost, undefined);
  assert.equal(await client.get('kept'), 'x');
  await kept.revoke();
  assert.equal(await client.get('kept'), null);
  await lease.revoke();
  await assert.rejects(async () => client.put('leased').value('y').lease(await lease.grant()), EtcdLeaseInvalidError);

  step('locks and offices pass on when they are given back, and not before');
  await assert.rejects(client.lock('lock').acquire(), EtcdLockFailedError);
  await lock.release();
  await (await client.lock('lock').acquire()).release();
  assert.equal(elected, false);
  assert.equal(await election.leader(), 'first');
  await officer.resign();
  await wait('the second is elected', () => elected);
  assert.equal(await election.leader(), 'second');
  await successor.resign();

  step('the dead member comes back, and knows all');
  assert.equal(await ask('restart'), killed);
  await writer.goOn(20);
  await writer.stop();
  const newest = (await client.get('count').exec()).kvs[0];
  const returned = connect({ hosts: `${SCHEME}://${killed}` });
  assert.equal(await returned.get('count'), newest.value.toString());

  step('watches have missed and repeated nothing');
  const all = record(await watch(returned));
  for (const events of [all, ...watches]) {
    await wait('the last event', () => events.at(-1)?.revision === Number(newest.mod_revision));
    writer.check(events);
    assert.deepEqual(events, all);
  }

  step('a compaction');
  await connect(credentials('root')).kv.compact({ revision: newest.mod_revision });
  await assert.rejects(async () => client.get('count').revision(began), /required revision has been compacted/);
  assert.equal(await client.get('count').revision(newest.mod_revision), newest.value.toString());
}

main().then(
  () => process.exit(0),
  error => {
    console.error(error);
    process.exit(1);
  },
);
