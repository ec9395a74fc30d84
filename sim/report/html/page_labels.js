// The text of one frame of a canvas. Labels are collected while the frame is drawn, and written
// last, in the order of their ranks. One that would overlap another is moved or left out.
'use strict';

const FONTS = {
  normal: '11px system-ui, "DejaVu Sans", sans-serif',
  small: '10px system-ui, "DejaVu Sans", sans-serif',
  badge: 'bold 10px system-ui, "DejaVu Sans", sans-serif',
  name: 'bold 12px system-ui, "DejaVu Sans", sans-serif',
  sign: '13px system-ui, "DejaVu Sans", sans-serif',
};
const RANK = {name: 0, proof: 1, normal: 2, minor: 3};
const LABEL_HEIGHT = 12;

class Labels {
  // Text in the colour `ink` gets an outline in `ground`, which keeps it legible on lines and stripes.
  constructor(width, height, {ink, ground}) {
    Object.assign(this, {width, height, ink, ground});
    this.wanted = [];
    this.taken = [];
  }

  // `places` are tried in order. Each is {x, y, align}: y is the middle of the text, and align is 0 if x is its left
  // end, 0.5 if its middle, 1 if its right end. Options: font, rank, maxWidth (in pixels), left (the minimum x),
  // backing and border (colours of a box), otherwise (a fallback label if this one fits nowhere).
  static make(text, colour, places, options) {
    return Object.assign({text, colour, places, font: FONTS.normal, rank: RANK.normal, maxWidth: Infinity, left: 0}, options);
  }
  add(...label) { this.wanted.push(Labels.make(...label)); }

  // Keeps an area free of labels.
  reserve(left, right, y, height) { this.taken.push({left, right, y, height}); }

  // Truncates `text` to `maxWidth`. Returns null if too little would remain.
  static cut(g, text, maxWidth) {
    let width = g.measureText(text).width;
    if (width <= maxWidth) return {text, width};
    for (let letters = Math.floor(maxWidth / width * text.length) - 1; letters >= Math.min(7, text.length / 3) && letters > 0; --letters) {
      const shorter = text.slice(0, letters) + '…';
      width = g.measureText(shorter).width;
      if (width <= maxWidth) return {text: shorter, width};
    }
    return null;
  }

  isFree(box) {
    return box.right <= this.width && box.y >= box.height / 2 && box.y <= this.height - box.height / 2 &&
      !this.taken.some((other) =>
        box.left < other.right && other.left < box.right && Math.abs(box.y - other.y) < (box.height + other.height) / 2);
  }

  write(g) {
    for (const label of this.wanted.sort((a, b) => a.rank - b.rank)) {
      if (!this.writeOne(g, label) && label.otherwise) this.writeOne(g, label.otherwise);
    }
  }

  writeOne(g, label) {
    g.font = label.font;
    const fitted = Labels.cut(g, label.text, label.maxWidth);
    if (!fitted) return false;
    const margin = label.backing ? 4 : 1, height = LABEL_HEIGHT + (label.backing ? 2 : 0);
    const box = label.places.map(({x, y, align}) => {
      const left = x - (align || 0) * fitted.width;
      return {left: left - margin, right: left + fitted.width + margin, y, height};
    }).find((each) => each.left >= label.left && this.isFree(each));
    if (!box) return false;
    this.taken.push(box);
    if (label.backing) {
      g.beginPath();
      g.roundRect(box.left, box.y - height / 2, box.right - box.left, height, 4);
      g.fillStyle = label.backing;
      g.fill();
      g.strokeStyle = label.border || label.backing;
      g.lineWidth = 1;
      g.stroke();
    } else if (label.colour === this.ink && label.rank !== RANK.name) {
      Object.assign(g, {strokeStyle: this.ground, lineWidth: 3, lineJoin: 'round', globalAlpha: 0.7});
      g.strokeText(fitted.text, box.left + margin, box.y + 0.5);
      g.globalAlpha = 1;
    }
    g.fillStyle = label.colour;
    g.fillText(fitted.text, box.left + margin, box.y + 0.5);
    return true;
  }
}
