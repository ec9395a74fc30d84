// The run of an external program (docs/simulator/serve.md) from that program's side: its clients, the faults that it
// met, and what it did next. It parses the texts of sim/program/program.cc, and does not use the DOM.
'use strict';

const CLIENT_LANES_MAX = 100;  // further clients share the last lane, since a canvas has a maximum height
const LOOP_ROWS_MAX = 6, LOOP_TURNS_MIN = 3;

// Whether the report is about an external program. It is not if one of Lockstep's own oracles failed.
function isAboutProgram(story) {
  const last = story.count - 1;
  return /^program( |$)/m.test(story.packed.plan) && story.kind[last] === story.KIND.verdict &&
    ['command', 'hint', 'clean'].includes(story.what(last));
}

// Whether the event is a hint or a note on the whole run.
function isFinding(story, i) { return story.kind[i] === story.KIND.note && ['hint', 'note'].includes(story.what(i)); }

function connectionOf(story, callEvent) { return /, connection (\d+)$/.exec(story.text(callEvent))?.[1]; }

// Sets the client of each call and stream message. The trace has client 0 for all of them, because only the end of
// the run shows which connections belong together.
function assignClients(story) {
  const K = story.KIND, ofConnection = new Map(), ofCall = new Map();
  for (const i of story.eventsOfKind(K.note)) {
    if (story.what(i) !== 'client') continue;
    for (const connection of story.text(i).replace(/^[^:]*:/, '').match(/\d+/g) ?? []) ofConnection.set(connection, story.client[i]);
  }
  for (const i of story.eventsOfKind(K.call, K.call_end, K.note)) {
    if (story.client[i] < 0) continue;
    if (story.kind[i] === K.call) ofCall.set(story.number[i], ofConnection.get(connectionOf(story, i)) ?? 0);
    story.client[i] = ofCall.get(story.kind[i] === K.note ? story.packed.call[i] : story.number[i]) ?? story.client[i];
  }
}

// Returns the event at which the program sends the request that triggers a fault, or -1. Both have the same time.
function triggerOf(story, fault) {
  const K = story.KIND;
  for (let i = fault.event; i >= 0 && story.time[i] === fault.from; --i) {
    const isRequest = story.kind[i] === K.call || (story.kind[i] === K.note && story.what(i) === 'request');
    if (isRequest && story.client[i] >= 0) return i;
  }
  return -1;
}

// The trace has the time at which a member responds, but a silent connection delays that. Sets `story.arrivals`, which
// maps each delayed response and end of a call to the event at which it reaches the program, or to -1 if it never does.
function delayArrivals(story) {
  const K = story.KIND, connectionAt = (i) => connectionOf(story, story.callOf(i).invoke);
  const isReset = (i) => story.kind[i] === K.call_end && story.text(i).endsWith('connection reset');
  const faults = story.faults.filter((fault) => ['cut-off', 'silence-connection', 'half-open'].includes(fault.what))
    .map((fault) => ({...fault, trigger: triggerOf(story, fault)}));
  // A half-open connection has lost its calls, and hides that. Any other reset closes a connection at once.
  const holds = (fault, i) => fault.what === 'half-open' ? isReset(i) && story.time[i] === fault.from :
    !isReset(i) && (fault.what === 'cut-off' || (fault.trigger >= 0 && connectionAt(fault.trigger) === connectionAt(i)));
  const arrivalOf = (i, at) => {
    const fault = faults.find((each) => each.event < at && (each.endEvent < 0 || at < each.endEvent) && holds(each, i));
    return !fault ? at : fault.endEvent < 0 ? -1 : arrivalOf(i, fault.endEvent);
  };
  story.arrivals = new Map();
  for (const i of story.eventsOfKind(K.note, K.call_end)) {
    const call = story.client[i] >= 0 && story.callOf(i), isEnd = story.kind[i] === K.call_end;
    const isSent = isEnd ? !story.text(i).endsWith('closed by the program') : story.what(i) === 'response';
    const arrival = call && isSent ? arrivalOf(i, i) : i;
    if (arrival === i) continue;
    const isLost = !isEnd && call.return >= 0 && call.return < arrival && isReset(call.return);
    story.arrivals.set(i, isLost ? -1 : arrival);
    if (isEnd) Object.assign(call, arrival < 0 ? {to: story.end, outcome: 'in flight', return: -1} : {to: story.time[arrival]});
  }
  story.notes = story.notes.filter((i) => !story.arrivals.has(i));
}

// Merges rows with the same key into the first of them.
function mergeRows(rows) {
  const merged = new Map();
  for (const row of rows) {
    const first = merged.get(row.key);
    if (first) Object.assign(first, {count: first.count + row.count, lastEvent: row.lastEvent});
    else merged.set(row.key, {...row});
  }
  return [...merged.values()];
}

// Returns the end of the longest loop that starts at rows[from]: a few different rows that each recur several times.
function loopEnd(rows, from) {
  const turns = new Map();
  let end = from + 1;
  for (let at = from; at < rows.length && !rows[at].faults; ++at) {
    turns.set(rows[at].key, (turns.get(rows[at].key) ?? 0) + 1);
    if (turns.size > LOOP_ROWS_MAX) break;
    if (Math.min(...turns.values()) >= LOOP_TURNS_MIN) end = at + 1;
  }
  return end;
}

// Folds adjacent repeats, and then loops such as "read, failed write". Other repeats stay apart, because their order
// shows how a client recovered.
function foldRows(rows) {
  const runs = [], folded = [];
  for (const row of rows) {
    if (!row.faults && runs.at(-1)?.key === row.key) runs.push(...mergeRows([runs.pop(), row])); else runs.push(row);
  }
  for (let at = 0, end; at < runs.length; at = end) {
    end = loopEnd(runs, at);
    folded.push(...mergeRows(runs.slice(at, end)));
  }
  return folded;
}

class ProgramRun {
  // REQUIRES: isAboutProgram(story).
  constructor(story) {
    this.story = story;
    this.readVerdict();
    this.readCalls();
    this.faults = story.faults.map((fault, at) => {
      const trigger = triggerOf(story, fault);
      return {...fault, number: at + 1, met: trigger >= 0 ? this.rowOf(trigger) : null};
    });
    // Times are relative to the first fault, or else to the first call.
    this.startEvent = this.faults[0]?.event ?? this.calls.keys().next().value ?? 0;
    for (const client of this.clients) this.follow(client);
  }

  readVerdict() {
    const {story} = this, verdict = story.count - 1;
    this.passed = story.what(verdict) === 'clean';
    const [first, ...lines] = this.passed ? [''] : story.text(verdict).trimEnd().split('\n');
    const isFindingLine = (line) => /^(hint|note|warning): /.test(line);
    this.message = first;
    this.output = lines.filter((line) => !isFindingLine(line) && !/^(fault|message): /.test(line)).map((line) => line.replace(/^\| ?/, ''));
    // A run that passes has its hints only as events.
    const events = story.eventsOfKind(story.KIND.note).filter((i) => isFinding(story, i));
    this.findings = events.length ? events.map((i) => story.text(i)) : lines.filter(isFindingLine);
  }

  readCalls() {
    const {story} = this, K = story.KIND, clients = new Map();
    this.calls = new Map();  // by their first event
    for (const i of story.eventsOfKind(K.call, K.call_end, K.note)) {
      const traced = story.callOf(i), number = story.client[i];
      if (!traced || number < 0) continue;
      if (!clients.has(number)) clients.set(number, {number, connections: new Set(), calls: [], events: []});
      const client = clients.get(number);
      if (story.kind[i] === K.call) {
        const method = story.what(i);
        const request = story.text(i).slice(`begins ${method} `.length).replace(/ ?on n\d+, connection \d+$/, '');
        const result = traced.return < 0 ? '' : story.text(traced.return).slice(`ends ${method}: ${traced.outcome}, `.length);
        this.calls.set(i, {...traced, method, request, result, isStream: !request, requests: []});
        client.calls.push(this.calls.get(i));
        client.connections.add(connectionOf(story, i));
      }
      const call = this.callOf(i);
      if (story.kind[i] === K.note && this.isRequest(i)) call.requests.push(i);
      // A unary call has one row, at its start.
      if ((story.kind[i] !== K.call_end || call.isStream) && this.arrivalOf(i) >= 0) client.events.push(i);
    }
    for (const client of clients.values()) client.events.sort((a, b) => this.arrivalOf(a) - this.arrivalOf(b));
    this.clients = [...clients.values()].sort((a, b) => a.number - b.number);
  }

  callOf(i) { return this.calls.get(this.story.callOf(i)?.invoke); }

  // The event at which the program experiences event i; -1 if it never does.
  arrivalOf(i) { return this.story.arrivals.get(i) ?? i; }

  // Whether the program begins a call, or sends a message on a stream.
  isRequest(i) {
    const {story} = this;
    return this.calls.has(i) || (story.kind[i] === story.KIND.note && story.what(i) === 'request' && Boolean(this.callOf(i)));
  }

  // Describes a unary call with its result, or one event of a stream. `outcome` is that of a unary call; on a
  // stream it is "canceled" (a watch), "no lease" (a keep-alive), "broken" (the stream itself), or else empty.
  rowOf(i) {
    const {story} = this, call = this.callOf(i), event = this.arrivalOf(i);
    const row = {event, lastEvent: event, count: 1, client: story.client[i], call, verb: '', request: '', result: '', outcome: ''};
    if (!call.isStream) {
      Object.assign(row, {request: call.request, result: call.result, outcome: call.outcome});
    } else if (i === call.invoke) {
      row.verb = 'opens';
    } else if (i === call.return) {
      const isBroken = call.outcome !== 'ok' && call.result !== 'closed by the program';
      Object.assign(row, {verb: 'end of', result: call.result, outcome: isBroken ? 'broken' : ''});
    } else {
      const message = story.text(i).slice(`-> ${call.method} `.length);
      const isCanceled = /^\{ (watch_id: -?\d+ )?(created: true )?canceled: true/.test(message);
      const lacksLease = call.method === 'Lease.LeaseKeepAlive' && /^\{ ID: -?\w+ \}/.test(message);  // a TTL of 0 is not printed
      Object.assign(row, this.isRequest(i) ? {verb: 'sends', request: message} :
        {verb: 'receives', result: message, outcome: isCanceled ? 'canceled' : lacksLease ? 'no lease' : ''});
    }
    row.isError = row.outcome !== '' && row.outcome !== 'ok';
    // The header's revision also changes with the writes of other clients.
    row.repeatedResult = row.result.replace(/ at revision \d+( \S+)?$/, '$1');
    row.key = JSON.stringify([row.verb, call.method, row.request, row.outcome, row.repeatedResult]);
    return row;
  }

  // Adds to a client its `streams` at the first fault, its `rows` from then on, and its `lastRequest`.
  follow(client) {
    const start = this.startEvent;
    const open = client.calls.filter((call) => call.invoke < start && (call.return < 0 || call.return > start));
    client.streams = open.filter((call) => call.isStream);
    client.lastRequest = client.events.findLast((i) => this.isRequest(i));
    const events = [...open.filter((call) => !call.isStream).map((call) => call.invoke), ...client.events.filter((i) => i >= start)];
    const rows = [];
    let next = 0;
    for (const i of events) {
      const faults = [];
      // A fault's row precedes that of the call that it met.
      while (next < this.faults.length && (this.faults[next].met ?? this.faults[next]).event <= this.arrivalOf(i)) faults.push(this.faults[next++]);
      if (faults.length) rows.push({faults, event: faults[0].event, count: 0});
      rows.push(this.rowOf(i));
    }
    client.rows = foldRows(rows);
    const metFault = this.faults.some((fault) => fault.met?.client === client.number);
    const sawError = client.rows.some((row) => row.isError);
    client.relevance = 8 * metFault + 4 * sawError + 2 * (client.streams.length > 0) + (rows.length > 0);
  }
}
