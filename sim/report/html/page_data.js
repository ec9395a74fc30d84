// The report's data model: unpacks the data of page.cc, and derives the objects to draw. It does not use the DOM.
'use strict';

// Returns the offset of each text's first number in the array of all numbers.
function numberOffsets(templateOf, placeholders) {
  const offsets = new Uint32Array(templateOf.length + 1);
  for (let i = 0; i < templateOf.length; ++i) offsets[i + 1] = offsets[i] + placeholders[templateOf[i]];
  return offsets;
}

function fillTemplate(template, numbers, at) {
  let text = template[0];
  for (let i = 1; i < template.length; ++i) text += numbers[at + i - 1] + template[i];
  return text;
}

// The first position in a sorted array whose value is greater than `value`.
function upperBound(sorted, value) {
  let low = 0, high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] <= value) low = middle + 1; else high = middle;
  }
  return low;
}

// "1 node", "2 nodes".
function counted(count, noun) { return `${count} ${noun}${count === 1 ? '' : 's'}`; }

// Gives each span ({from, to}, by `from`) the first row that is free `gap` before it, or else the one
// that is free soonest: then both it and the last span there have `sharesRow`. Returns the number of rows.
function stackInRows(spans, rowsMax, gap) {
  const ends = [], lasts = [];
  for (const span of spans) {
    let row = ends.findIndex((end) => end <= span.from);
    if (row < 0) row = ends.length < rowsMax ? ends.length : ends.indexOf(Math.min(...ends));
    if (ends[row] > span.from) span.sharesRow = lasts[row].sharesRow = true;
    if (!(ends[row] > span.to + gap)) [ends[row], lasts[row]] = [span.to + gap, span];
    span.row = row;
  }
  return Math.max(1, ends.length);
}

const ROLES = ['', 'follower', 'pre-candidate', 'candidate', 'leader'];

class Story {
  constructor(packed) {
    this.packed = packed;
    this.nodes = packed.nodes;
    this.clients = packed.client.reduce((most, client) => Math.max(most, client), packed.clients);
    this.proof = packed.proof;
    this.count = packed.t.length;
    let now = 0;
    this.time = Float64Array.from(packed.t, (difference) => now += difference);  // microseconds
    this.kind = Uint8Array.from(packed.kind);
    this.node = Uint8Array.from(packed.node);
    this.peer = Uint8Array.from(packed.peer);
    this.client = Int32Array.from(packed.client, (c) => c - 1);
    this.kinds = packed.kinds;
    this.KIND = {};
    packed.kinds.forEach((name, number) => { this.KIND[name.replace(/-/g, '_')] = number; });
    this.templates = packed.templates.map((template) => template.split('\u0001'));
    const placeholders = this.templates.map((template) => template.length - 1);
    this.textAt = numberOffsets(packed.text, placeholders);
    this.entryAt = numberOffsets(packed.entry_text, placeholders);
    this.end = this.count ? this.time[this.count - 1] : 0;
    this.unpackNumbers();
    this.isAboutProgram = isAboutProgram(this);
    if (this.isAboutProgram) assignClients(this);
    this.clientLanes = this.isAboutProgram ? Math.min(this.clients, CLIENT_LANES_MAX) : this.clients;
    this.nameLanes();
    this.unpackLogs();
    this.deriveNodes();
    this.deriveRelations();
    this.deriveFaults();
    if (this.isAboutProgram) delayArrivals(this);
  }

  what(i) { return this.packed.strings[this.packed.what[i]]; }
  term(i) { return this.packed.term[i]; }
  index(i) { return this.packed.index[i]; }
  kindName(i) { return this.kinds[this.kind[i]]; }
  text(i) {
    return fillTemplate(this.templates[this.packed.text[i]], this.packed.text_numbers, this.textAt[i]);
  }
  entryText(entry) {
    return fillTemplate(this.templates[this.packed.entry_text[entry]], this.packed.entry_numbers,
                        this.entryAt[entry]);
  }
  entryIndex(entry) { return this.packed.entry_index[entry]; }
  entryTerm(entry) { return this.packed.entry_term[entry]; }

  unpackNumbers() {
    const last = new Float64Array(this.kinds.length);
    this.number = new Float64Array(this.count);
    for (let i = 0; i < this.count; ++i) {
      this.number[i] = last[this.kind[i]] += this.packed.number[i];
    }
    // A state has eight numbers: role, term, vote, leader, last, durable, commit, applied.
    this.stateAt = new Int32Array(this.count).fill(-1);
    const states = Float64Array.from(this.packed.states);
    const before = Array.from({length: this.nodes + 1}, () => new Float64Array(8));
    for (let i = 0, at = 0; i < this.count; ++i) {
      if (this.kind[i] !== this.KIND.state) continue;
      const running = before[this.node[i]];
      for (let j = 0; j < 8; ++j) states[at + j] = running[j] += states[at + j];
      this.stateAt[i] = at;
      at += 8;
    }
    this.states = states;
  }

  // Maps each start or append event to its entries.
  unpackLogs() {
    const {logs} = this.packed;
    this.entriesOf = new Map();
    let at = 0;
    for (let i = 0; i < this.count; ++i) {
      if (this.kind[i] !== this.KIND.start && this.kind[i] !== this.KIND.append) continue;
      const entries = [];
      for (let runs = logs[at++]; runs > 0; --runs, at += 2) {
        for (let j = 0; j < logs[at + 1]; ++j) entries.push(logs[at] + j);
      }
      this.entriesOf.set(i, entries);
    }
  }

  state(i) {
    const at = this.stateAt[i];
    if (at < 0) return null;
    const s = this.states;
    return {role: ROLES[s[at]], term: s[at + 1], vote: s[at + 2], leader: s[at + 3], last: s[at + 4],
            durable: s[at + 5], commit: s[at + 6], applied: s[at + 7]};
  }

  // The lane that an event belongs to: "fault", "end", "n2", "data", "c0" or "ops". Lanes have these
  // names, and numbers, which are quicker to compare.
  lane(i) { return this.lanes[this.laneOf[i]].name; }
  nameLanes() {
    this.lanes = [];
    const add = (name, kind, title, more) =>
      this.lanes.push(Object.assign({number: this.lanes.length, name, kind, title, isUsed: kind === 'fault'}, more));
    add('fault', 'fault', 'faults');
    add('end', 'end', 'end');
    for (let node = 1; node <= this.nodes; ++node) add('n' + node, 'node', 'node ' + node, {node});
    add('data', 'data', 'committed data');
    add('ops', 'client', 'operators');
    for (let client = 0; client < this.clientLanes; ++client) add('c' + client, 'client', 'client ' + client);
    if (this.clientLanes < this.clients) add('others', 'client', 'other clients');
    this.laneOf = new Uint16Array(this.count);
    for (let i = 0; i < this.count; ++i) {
      this.laneOf[i] = this.findLane(i);
      this.lanes[this.laneOf[i]].isUsed = true;
    }
  }
  findLane(i) {
    const K = this.KIND;
    if (this.isAboutProgram && isFinding(this, i)) return 1;
    switch (this.kind[i]) {
      case K.fault: case K.fault_end: case K.heal: return 0;
      case K.verdict: return 1;
      case K.execute: return 2 + this.nodes;
      case K.invoke: case K.return: case K.request: case K.reply: case K.call: case K.call_end: case K.note:
        return this.clientLane(this.client[i]);
      case K.watch: return this.client[i] >= 0 ? this.clientLane(this.client[i]) : this.nodeLane(this.node[i]);
      default: return this.nodeLane(this.node[i]);
    }
  }
  nodeLane(node) { return 1 + node; }
  // Client -1 is the operator.
  clientLane(client) { return 4 + this.nodes + Math.min(client, this.clientLanes); }
  isClientLane(i) { return this.lanes[this.laneOf[i]].kind === 'client'; }

  // Names the message ("m12"), request ("r3"), operation ("o4"), other call ("c7"), watch stream
  // ("w2/5") or fault ("f1") that an event is about; null for other events.
  keyOf(i) {
    const K = this.KIND, n = this.number[i];
    switch (this.kind[i]) {
      case K.send: case K.receive: case K.duplicate: case K.lost: return (this.client[i] >= 0 ? 'r' : 'm') + n;
      case K.request: case K.arrive: case K.answer: case K.reply: return 'r' + n;
      case K.invoke: case K.return: return 'o' + n;
      case K.call: case K.call_end: return 'c' + n;
      case K.watch: return `w${this.node[i]}/${n}`;
      case K.fault: case K.fault_end: return 'f' + n;
      default: return null;
    }
  }
  // Names the operation or call that a request or a note belongs to.
  keyOfParent(i) {
    const {operation, call} = this.packed;
    return operation[i] ? 'o' + (operation[i] - 1) : call[i] ? 'c' + call[i] : null;
  }
  // The operation or call that an event begins, ends, or is a message of; undefined if there is none.
  callOf(i) { return this.calls.get(this.keyOfParent(i) || this.keyOf(i)); }
  faultOf(i) { return this.faultsByKey.get(this.keyOf(i)); }

  eventsOfKind(...kinds) {
    const events = [];
    for (let i = 0; i < this.count; ++i) if (kinds.includes(this.kind[i])) events.push(i);
    return events;
  }

  // Derives each node's state events, and its spans of one role and term, of downtime, of pauses and of disk writes. A
  // span is {from, to, event, endEvent, ...}, with times in microseconds.
  deriveNodes() {
    const K = this.KIND;
    this.byNode = Array.from({length: this.nodes + 1}, () => ({
      starts: [], stateTime: [], stateEvent: [], roles: [], down: [], paused: [], disk: [], logEvents: [], open: {}}));
    for (let i = 0; i < this.count; ++i) {
      const now = this.time[i], of = this.byNode[this.node[i]];
      const close = (kind) => {
        if (of.open[kind]) Object.assign(of.open[kind], {to: now, endEvent: i});
        of.open[kind] = null;
      };
      // A span that is never closed lasts to the end of the run.
      const begin = (kind, list, fields) => {
        close(kind);
        list.push(of.open[kind] = {from: now, to: this.end, event: i, endEvent: this.count, ...fields});
      };
      switch (this.kind[i]) {
        case K.start:
          close('down');
          of.starts.push(i);
          of.logEvents.push(i);
          break;
        case K.crash:
          ['role', 'log', 'state'].forEach(close);
          begin('down', of.down, {what: this.what(i)});
          break;
        case K.pause:
          if (!of.open.pause) begin('pause', of.paused);
          break;
        case K.resume:
          close('pause');
          break;
        case K.state: {
          const {role, term} = this.state(i);
          of.stateTime.push(now);
          of.stateEvent.push(i);
          if (of.open.role?.role !== role || of.open.role.term !== term) begin('role', of.roles, {role, term});
          break;
        }
        case K.append: case K.reset: case K.compact: case K.vote:
          of.logEvents.push(i);
          break;
        case K.log_begin:
          begin('log', of.disk, {file: 'log'});
          break;
        case K.log_end:
          close('log');
          of.logEvents.push(i);
          break;
        case K.state_begin:
          begin('state', of.disk, {file: 'state'});
          break;
        case K.state_end:
          close('state');
          break;
      }
    }
    this.notices = this.eventsOfKind(K.notice);
    this.noticeTime = Float64Array.from(this.notices, (i) => this.time[i]);
    this.executions = this.eventsOfKind(K.execute);
  }

  deriveRelations() {
    const K = this.KIND;
    this.related = new Map();  // events by key; an operation or a call includes its requests and notes
    this.arrows = [];          // {from, to: lanes, sent, arrived: times, sendEvent, endEvent, what, lost}
    this.calls = new Map();    // by key: {lane, row, from, to, outcome, invoke, return}
    // The kinds of event that end an arrow, and those that begin it.
    const arrowBegins = {[K.receive]: [K.send], [K.arrive]: [K.request], [K.reply]: [K.answer], [K.lost]: [K.send, K.request, K.answer]};
    const relate = (key, i) => {
      if (this.related.has(key)) this.related.get(key).push(i); else if (key) this.related.set(key, [i]);
    };
    for (let i = 0; i < this.count; ++i) {
      const kind = this.kind[i], key = this.keyOf(i), earlier = this.related.get(key) || [];
      const sent = arrowBegins[kind] && earlier.findLast((j) => arrowBegins[kind].includes(this.kind[j]));
      if (sent !== undefined) this.addArrow(sent, i);
      if (kind === K.invoke || kind === K.call) {
        this.calls.set(key, {lane: this.laneOf[i], from: this.time[i], to: this.end, outcome: 'in flight', invoke: i, return: -1});
      } else if (this.calls.has(key)) {
        Object.assign(this.calls.get(key), {to: this.time[i], outcome: this.what(i), return: i});
      }
      relate(key, i);
      // Only the first event of a request knows its operation.
      relate(this.keyOfParent(key?.startsWith('r') ? this.related.get(key)[0] : i), i);
    }
    // Notes, and a client's other events outside its calls.
    this.notes = this.eventsOfKind(K.note, K.watch).filter((i) => this.isClientLane(i));
    this.arrows.sort((a, b) => a.sent - b.sent);
    this.arrowSent = Float64Array.from(this.arrows, (arrow) => arrow.sent);
    this.longestArrow = this.arrows.reduce((most, arrow) => Math.max(most, arrow.arrived - arrow.sent), 0);
    this.messageKinds = [...new Set(this.arrows.map((arrow) => arrow.what))].sort();
    this.callList = [...this.calls.values()];
    for (const lane of this.lanes) {
      if (lane.kind === 'client') lane.rows = stackInRows(this.callList.filter((call) => call.lane === lane.number), 3, 0);
    }
  }

  deriveFaults() {
    this.faults = this.eventsOfKind(this.KIND.fault).map((i) => {
      const from = this.time[i], text = this.text(i);
      // A fault lasts until its end event, or else for the duration in its text.
      const end = this.related.get(this.keyOf(i)).findLast((j) => this.kind[j] === this.KIND.fault_end);
      const lasts = / for=([0-9.]+)/.exec(text);
      const to = end > i ? this.time[end] : lasts ? Math.min(this.end, from + Number(lasts[1]) * 1e6) : from;
      return {what: this.what(i), node: this.node[i], peer: this.peer[i], group: this.packed.group[i], client: this.client[i],
              from, to, event: i, endEvent: end > i ? end : -1, text};
    });
    this.faultsByKey = new Map(this.faults.map((fault) => [this.keyOf(fault.event), fault]));
    this.faultKinds = [...new Set(this.faults.map((fault) => fault.what))].sort();
    this.faultRows = stackInRows(this.faults, 4, this.end / 200);
  }

  addArrow(sendEvent, endEvent) {
    const what = this.client[endEvent] >= 0 ? 'client' : this.what(endEvent), lost = this.kind[endEvent] === this.KIND.lost;
    const from = this.laneOf[sendEvent];
    const to = !lost ? this.laneOf[endEvent]
        : this.client[endEvent] < 0 ? this.nodeLane(this.peer[endEvent])
        : this.isClientLane(sendEvent) ? this.nodeLane(this.node[endEvent]) : this.clientLane(this.client[endEvent]);
    this.arrows.push({from, to, sent: this.time[sendEvent], arrived: this.time[endEvent], sendEvent,
                      endEvent, what, lost});
  }

  // Returns the events related to event i: those of the same message or fault, a request's operation, or a write's
  // sync.
  relatedTo(i) {
    return [...new Set(this.findRelated(i))].filter((j) => j !== i && j >= 0).sort((a, b) => a - b);
  }

  // May hold i, duplicates, and -1 for an event that is missing.
  findRelated(i) {
    const K = this.KIND, kind = this.kind[i], n = this.number[i];
    const same = this.related.get(this.keyOf(i)) || [];
    switch (kind) {
      case K.request: case K.arrive: case K.answer: case K.reply: {
        const call = this.callOf(same[0]);
        return call ? [...same, call.invoke, call.return] : same;
      }
      case K.note:
        return this.around(this.related.get(this.keyOfParent(i)) || [], i);
      case K.watch:
        return this.around(same, i);
      case K.vote: case K.reset: case K.append: case K.compact: case K.log_begin:
        return [this.nextOf(i, (j) => this.kind[j] === K.log_end && this.number[j] >= n)];
      case K.state_begin:
        return [this.nextOf(i, (j) => this.kind[j] === K.state_end && this.number[j] >= n)];
      case K.log_end: case K.state_end: {
        const begin = kind === K.log_end ? K.log_begin : K.state_begin;
        return [this.kind.subarray(0, i).findLastIndex((each, j) => each === begin && this.node[j] === this.node[i])];
      }
      default:
        return same;
    }
  }

  // Returns the first two of a stream's events, and those near event i.
  around(events, i) {
    const at = upperBound(events, i);
    return [...events.slice(0, 2), ...events.slice(Math.max(0, at - 8), at + 4)];
  }

  // The next event of the same node that `fits`, before it crashes; -1 if there is none.
  nextOf(i, fits) {
    for (let j = i + 1; j < this.count; ++j) {
      if (this.isClientLane(j) || this.node[j] !== this.node[i]) continue;
      if (this.kind[j] === this.KIND.crash) return -1;
      if (fits(j)) return j;
    }
    return -1;
  }

  // Returns a node's state, its log in memory and its log on disk just after event i. Logs are {base, entries}, where
  // entries[0] has index base + 1.
  nodeAt(node, i) {
    const K = this.KIND, {starts, logEvents} = this.byNode[node];
    const memory = {base: 0, entries: []}, disk = {base: 0, entries: []};
    const start = starts[upperBound(starts, i) - 1] ?? 0;
    const pending = [];  // in memory only
    for (const event of logEvents.slice(upperBound(logEvents, start - 1), upperBound(logEvents, i))) {
      this.applyLog(memory, event);
      if (this.kind[event] === K.start) {
        this.applyLog(disk, event);
      } else if (this.kind[event] === K.log_end) {
        while (pending.length && this.number[pending[0]] <= this.number[event]) this.applyLog(disk, pending.shift());
      } else {
        pending.push(event);
      }
    }
    return {...this.nodeSummaryAt(node, i), node, memory, disk};
  }

  // A faster nodeAt() without the logs.
  nodeSummaryAt(node, i) {
    const of = this.byNode[node];
    if (i < 0) return {state: null, down: null, paused: false};
    const at = upperBound(of.stateEvent, i);
    const during = (span) => span.event <= i && i < span.endEvent;
    // A new process has no state until it first reports one.
    const start = of.starts[upperBound(of.starts, i) - 1];
    const isStarting = start !== undefined && !(at && of.stateEvent[at - 1] > start);
    return {state: at && !isStarting ? this.state(of.stateEvent[at - 1]) : null, isStarting, down: of.down.find(during) || null,
            paused: of.paused.some(during)};
  }

  applyLog(log, i) {
    const K = this.KIND;
    switch (this.kind[i]) {
      case K.start:
      case K.reset:
        log.base = this.index(i);
        log.entries = this.kind[i] === K.start ? this.entriesOf.get(i).slice() : [];
        break;
      case K.append:
        log.entries.length = Math.max(0, this.index(i) - log.base - 1);
        for (const entry of this.entriesOf.get(i)) log.entries.push(entry);
        break;
      case K.compact:
        log.entries.splice(0, this.index(i) - log.base);
        log.base = this.index(i);
        break;
    }
  }
}
