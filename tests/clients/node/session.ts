// A session of the npm package etcd3, for run_session.py.
//
// usage: node session.js ADDRESS,ADDRESS,ADDRESS

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import { noop } from 'cockatiel';
import { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError, IOptions, Watcher } from 'etcd3';

// The limit for any wait, in milliseconds. It allows for a busy machine.
const TIMEOUT = 60_000;

// The directory with the certificates, under run_session.py --secure.
const SECURE = process.env.SESSION_CERTIFICATES;
const SCHEME = SECURE ? 'https' : 'http';

/** Without a user, the certificate identifies the client. */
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

const replies = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function control(what: string): Promise<string> {
  console.log(what);
  const { value } = await replies.next();
  assert.ok(value !== undefined, `no reply to ${what}`);
  return value;
}

async function wait(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + TIMEOUT;
  while (!(await condition())) {
    assert(Date.now() < end, `not in ${TIMEOUT} ms: ${what}`);
    await sleep(20);
  }
}

type Event = { revision: number; value: string };

/** Returns an array that collects the watcher's put events. */
function record(watcher: Watcher): Event[] {
  const events: Event[] = [];
  watcher.on('put', kv => events.push({ revision: Number(kv.mod_revision), value: kv.value.toString() }));
  return events;
}

/** Puts 0, 1, 2, ... into one key, and never retries a put. */
class Writer {
  readonly revisions = new Map<string, number>();
  readonly unknown = new Set<string>();
  private stopped = false;
  private readonly end: Promise<void>;

  /** The client must not retry failed requests. */
  constructor(private readonly client: Etcd3) {
    this.end = this.run();
  }

  private async run(): Promise<void> {
    for (let number = 0; !this.stopped; ++number) {
      const value = String(number);
      try {
        const response = await this.client.put('count').value(value).options({ deadline: Date.now() + 5000 });
        this.revisions.set(value, Number(response.header.revision));
      } catch (error) {
        console.log(`put ${value}: ${error}`);
        this.unknown.add(value);
        await sleep(20);
      }
    }
  }

  awaitPuts(count: number): Promise<void> {
    const initial = this.revisions.size;
    return wait(`${count} more puts`, () => this.revisions.size >= initial + count);
  }

  stop(): Promise<void> {
    this.stopped = true;
    return this.end;
  }

  /** Asserts that the events are in order, have each acknowledged put once, and have no other writer's. */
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
    step('roles limit what users may do');
    const guest = connect(credentials());
    assert.equal(await guest.get('once'), 'a');
    await assert.rejects(async () => guest.put('once').value('x'), /permission denied/);
    await assert.rejects(async () => client.put('zone').value('x'), /permission denied/);
  }

  step('the leader dies while keys are written and watched');
  const began = (await client.put('began').value('')).header.revision;
  const watch = (from: Etcd3) => from.watch().key('count').startRevision(began).create();
  // One of these watches loses its member for a while.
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
  const incumbent = election.campaign('first');
  await incumbent.wait();
  const successor = election.campaign('second');
  let elected = false;
  successor.on('elected', () => (elected = true));

  const writer = new Writer(connect({ faultHandling: { global: noop, host: () => noop } }));
  await writer.awaitPuts(30);
  const killed = await control('kill');
  await writer.awaitPuts(30);

  step('leases survive the failover with their remaining TTL');
  await sleep(Math.max(0, granted + 6000 - Date.now())); // without keep-alives, `kept` would have expired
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

  step('locks and elections are held until released');
  await assert.rejects(client.lock('lock').acquire(), EtcdLockFailedError);
  await lock.release();
  await (await client.lock('lock').acquire()).release();
  assert.equal(elected, false);
  assert.equal(await election.leader(), 'first');
  await incumbent.resign();
  await wait('the second is elected', () => elected);
  assert.equal(await election.leader(), 'second');
  await successor.resign();

  step('the killed member restarts and catches up');
  assert.equal(await control('restart'), killed);
  await writer.awaitPuts(20);
  await writer.stop();
  const newest = (await client.get('count').exec()).kvs[0];
  // By default, grpc-js shares connections within a process. If another client's connection to this member is still in
  // its reconnect backoff, a new client fails without contacting the member.
  const returned = connect({ hosts: `${SCHEME}://${killed}`, grpcOptions: { 'grpc.use_local_subchannel_pool': 1 } });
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
