// Drives npm's etcd3. ../recovery/drivers.py describes the commands and reports.

import { createInterface } from 'node:readline';
import { Etcd3 } from 'etcd3';

const clients = new Map<string, Etcd3>();

function report(call: string, kind: string, text: unknown = '') {
  console.log(call, kind, String(text).replaceAll('\n', ' '));
}

async function execute(call: string, name: string, command: string, args: string[]) {
  const client = clients.get(name)!;
  switch (command) {
    case 'connect':
      return clients.set(name, new Etcd3({
        hosts: args[0],
        auth: args.length > 1 ? { username: args[1], password: args[2] } : undefined,
        grpcOptions: { 'grpc.max_receive_message_length': -1 },
      }));
    case 'watch':
      return client.watch().prefix(args[0]).withPreviousKV().startRevision(args[1]).watcher()
        .on('connected', () => report(call, 'created'))
        .on('data', ({ events }) => events.forEach(({ kv }) => report(call, 'event', `${kv.key}@${kv.mod_revision}`)))
        .on('disconnected', error => report(call, 'retry', error))
        .on('error', error => report(call, 'error', error));
    case 'keep-alive':
      return client.lease(Number(args[0]))
        .on('keepaliveSucceeded', () => report(call, 'renewed'))
        .on('keepaliveFailed', error => report(call, 'retry', error))
        .on('lost', error => report(call, 'error', error));
    case 'put':
      return client.put(args[0]).value('v'.repeat(Number(args[1]))).exec();
    case 'txn':
      return client.kv.txn({ success: [await client.put(args[0]).op()] });
    case 'delete':
      return (await client.delete().prefix(args[0]).getPrevious()).length || report(call, 'event', 'repeated');
    case 'list':
      return client.getAll().prefix(args[0]).exec();
    case 'close':
      return client.close();
    default:
      process.abort();
  }
}

createInterface({ input: process.stdin })
  .on('line', line => {
    const [call, name, command, ...args] = line.split(' ');
    execute(call, name, command, args).then(() => report(call, 'done'), error => report(call, 'error', error));
  })
  .on('close', () => process.exit());
