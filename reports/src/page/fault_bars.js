/** The maximum number of fault rows with labels beside their bars. */
const FAULT_ROWS = 8;

/** The space between a label and the edge of its bar, in pixels. */
const LABEL_GAP = 8;

/** Returns the rows of the timeline with a bar for each fault. With many faults, only labels that fit into their bars are shown. */
function faultRows(timeline) {
  const { run } = timeline;
  const bars = [];
  for (const fault of run.report.faults) {
    const end = fault.healed_at_us ?? fault.fired_at_us;
    const from = timeline.x(fault.fired_at_us);
    if (timeline.isVisible(fault.fired_at_us, end)) bars.push({ fault, from, to: Math.max(timeline.x(end), from + 3) });
  }
  const edges = [timeline.margin, timeline.margin + timeline.plotWidth];
  let rows = packed(bars.map(bar => ({ ...bar, label: placeLabel(bar, edges) })));
  if (rows.length > FAULT_ROWS) rows = packed(bars.map(bar => ({ ...bar, label: placeLabel(bar, [bar.from, bar.to]) })));
  return rows.map((row, index) => ({
    kind: 'faults', name: index === 0 ? 'faults' : '', height: 22, content: row.map(bar => faultBar(timeline, bar)),
  }));
}

/** Puts a label inside, after or before its bar: in the first place where it fits, or else shortened in the widest. */
function placeLabel({ fault, from, to }, [left, right]) {
  const text = shortened(fault.description || fault.kind, 64);
  const places = [
    { start: from + LABEL_GAP, room: to - from - 2 * LABEL_GAP },
    { start: to + LABEL_GAP, room: right - to - LABEL_GAP },
    { end: from - LABEL_GAP, room: from - left - LABEL_GAP },
  ];
  const place = places.find(({ room }) => room >= textWidth(text)) ?? places.sort((a, b) => b.room - a.room)[0];
  let letters = text.length;
  while (letters >= 8 && textWidth(shortened(text, letters)) > place.room) letters -= 1;
  if (letters < Math.min(text.length, 8) || textWidth(shortened(text, letters)) > place.room) return null;
  const width = textWidth(shortened(text, letters));
  return { text: shortened(text, letters), x: place.start ?? place.end - width, width };
}

/** Distributes bars over rows in which neither they nor their labels overlap. */
function packed(bars) {
  const rows = [];
  for (const bar of bars) {
    const { from, to, label } = bar;
    const start = Math.min(from, label?.x ?? from);
    let row = rows.find(({ end }) => end + 2 * LABEL_GAP <= start);
    if (!row) rows.push(row = { bars: [] });
    row.end = Math.max(to, label ? label.x + label.width : to);
    row.bars.push(bar);
  }
  return rows.map(row => row.bars);
}

function faultBar(timeline, { fault, from, to, label }) {
  const end = fault.healed_at_us === null ? '' : ` to ${seconds(fault.healed_at_us)}`;
  const bar = make('svg:g', { class: 'fault', click: () => timeline.run.goTo({ time: fault.fired_at_us }) },
    make('svg:rect', { x: from, y: 3, width: to - from, height: 16, rx: 2 }),
    label && make('svg:text', { x: label.x, y: 15 }, label.text),
    make('svg:title', {}, `${fault.description || fault.kind}, ${seconds(fault.fired_at_us)}${end}`));
  timeline.run.editor?.makeMovable(bar, fault, timeline);
  return bar;
}

/** Returns the width of a text of the timeline, in pixels. */
function textWidth(text) {
  if (!textWidth.context) {
    textWidth.context = make('canvas').getContext('2d');
    textWidth.context.font = `12px ${getComputedStyle(document.body).fontFamily}`;
  }
  // All digits are as wide as 0, because the page has tabular numbers.
  return textWidth.context.measureText(text.replace(/\d/g, '0')).width + 2;
}
