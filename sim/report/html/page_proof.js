// Explains a violation: its proof (the events that its evidence refers to), the faults near them, and the initial view.
// It does not use the DOM.
'use strict';

const SUSPECTS_MAX = 5;

class Explanation {
  constructor(story) {
    this.story = story;
    const {proof} = story;
    this.suspects = [];      // faults, by time
    this.lanes = new Set();  // numbers of the lanes that the proof is about
    if (!proof.length) return;
    const timeout = story.packed.election_timeout_us;
    this.last = story.time[proof[proof.length - 1]];
    // Older events stay out of the initial view, because they would squeeze the rest.
    const horizon = Math.min(this.last - 8 * timeout, story.time[Math.max(0, proof[proof.length - 1] - 1500)]);
    this.first = story.time[proof.find((i) => story.time[i] >= horizon)];
    for (const i of proof) {
      this.lanes.add(story.laneOf[i]);
      if (story.node[i]) this.lanes.add(story.nodeLane(story.node[i]));
      if (story.client[i] >= 0) this.lanes.add(story.clientLane(story.client[i]));
    }
    this.delayed = this.findDelayedCalls(timeout / 2);
    this.findSuspects(2 * timeout);
    for (const fault of this.suspects) if (fault.from >= horizon) this.first = Math.min(this.first, fault.from);
    // The view also has the last change of the data, as context.
    const changed = story.executions.findLast((i) => story.time[i] <= this.last);
    if (changed !== undefined && story.time[changed] >= horizon) this.first = Math.min(this.first, story.time[changed]);
  }

  // A fault that names no node and no client, as a partition or loss, concerns all.
  concerns(fault) {
    const {story, lanes} = this;
    if (fault.client >= 0) return lanes.has(story.clientLane(fault.client));
    return !fault.node || [fault.node, fault.peer].some((node) => node && lanes.has(story.nodeLane(node)));
  }

  // Returns the RPCs that failed or took longer than `slow`: those of the proof's clients during the proof, and those
  // of a command's sender until it was executed.
  findDelayedCalls(slow) {
    const {story} = this;
    const spans = [...this.lanes].map((lane) => ({lane, from: this.first, to: this.last}));
    for (const i of story.proof) {
      const sent = story.kind[i] === story.KIND.execute && /\(sent by client (\d+) at ([\d.]+)\)$/.exec(story.text(i));
      if (sent) spans.push({lane: story.clientLane(Number(sent[1])), from: sent[2] * 1e6, to: story.time[i]});
    }
    const streams = new Set(story.notes.map((i) => story.callOf(i)));
    return story.callList.filter((call) => story.node[call.invoke] && !streams.has(call) &&
      (call.outcome === 'fail' || call.outcome === 'unknown' || call.to - call.from > slow) &&
      spans.some((span) => span.lane === call.lane && call.from <= span.to && call.to >= span.from));
  }

  // Any node may be needed for a quorum, and an election outlasts the fault that caused it.
  delays(fault, margin) {
    return this.delayed.some((call) => (fault.client < 0 || this.story.clientLane(fault.client) === call.lane) &&
      fault.from <= call.to && fault.to >= call.from - margin);
  }

  // Finds the faults on the proof's lanes that were active during it, or up to `margin` before, and those that may have
  // delayed its calls. A clock fault never ends. If there are very few faults, as in a shrunk plan, all are suspects.
  findSuspects(margin) {
    const begun = this.story.faults.filter((fault) => fault.from <= this.last);
    let near = begun.length <= SUSPECTS_MAX ? begun : begun.filter((fault) =>
      this.delays(fault, margin) ||
      (this.concerns(fault) && (fault.to >= this.first - margin || fault.what.startsWith('clock'))));
    // A program may fail long after its cause, and the proof may precede all faults.
    if (this.story.isAboutProgram && !near.length) near = (begun.length ? begun : this.story.faults).slice();
    const age = (fault) => this.last - Math.min(fault.to, this.last);
    const isSpecific = (fault) => Boolean(fault.node || fault.group || fault.client >= 0);
    near.sort((a, b) => isSpecific(b) - isSpecific(a) || this.concerns(b) - this.concerns(a) ||
      age(a) - age(b) || b.from - a.from);
    this.suspects = near.slice(0, SUSPECTS_MAX).sort((a, b) => a.event - b.event);
    this.unlisted = near.length - this.suspects.length;
  }

  // "A" for the first of the suspects; "" for another fault.
  letter(fault) {
    const at = this.suspects.indexOf(fault);
    return at < 0 ? '' : String.fromCharCode(65 + at);
  }

  // [from, to] in microseconds.
  view() {
    // The violation may be noticed after the last event of its proof.
    const {end, packed} = this.story;
    const last = end - this.last <= 8 * packed.election_timeout_us ? end : this.last;
    const span = Math.max(last - this.first, 4000);
    return [last - span * 1.12, last + span * 0.3];
  }
}
