/** Up to this many partitions, every replica has its offsets. Otherwise it is a cell, except in the selected partition. */
const DETAILED_PARTITIONS = 3;

/** Up to this many cut links are drawn as lines. */
const DRAWN_CUTS = 9;

/** The picture of the cluster at the cursor: a card for each machine, grouped by rack, and the cut links between them. */
class ClusterPicture {
  constructor(run) {
    this.run = run;
    this.lines = make('svg:svg', { class: 'cut-lines', 'aria-hidden': 'true' });
    this.groups = make('div', { class: 'groups' });
    this.cutList = make('p', { class: 'cuts' });
    this.element = make('div', { class: 'cluster' }, this.lines, this.groups, this.cutList);
    this.build();
    new ResizeObserver(() => this.drawCuts(this.cutPairs())).observe(this.element);
  }

  /** Creates the cards. They stay while the cursor moves, so that they keep the focus. */
  build() {
    this.cards = new Map(this.run.machines().map(machine => [machine.index, this.card(machine)]));
    const groups = new Map();
    for (const machine of this.run.machines()) {
      const title = groupTitle(machine);
      groups.set(title, [...groups.get(title) ?? [], machine]);
    }
    this.groups.replaceChildren(...Array.from(groups, ([title, machines]) => make('div',
      { class: machines[0].rack ? 'group rack' : 'group', role: 'group', 'aria-label': title, style: `--cards: ${machines.length}` },
      make('div', { class: 'title' }, machines[0].rack ? this.name('racks', machines[0].rack, title) : title),
      make('div', { class: 'cards' }, machines.map(machine => this.cards.get(machine.index).element)))));
  }

  /** Returns a name, as a button if faults can be injected. */
  name(kind, name, text) {
    return this.run.editor?.injectButton(kind, name, text) ?? make('span', {}, text);
  }

  card(machine) {
    const [status, body] = [make('div', { class: 'status' }), make('div', { class: 'body' })];
    const name = this.name('machines', machine.name, machine.name);
    const element = make('div', { style: machine.is_broker && `--colour: ${colourOf(machine)}` }, make('div', { class: 'title' }, name), status, body);
    element.addEventListener('click', event => {
      const partition = this.run.recording.partitions[event.target.dataset.partition];
      if (partition) this.run.choose(partition);
      else if (event.target !== name) name.click();
    });
    return { machine, element, status, body };
  }

  /** Shows the state at the cursor. */
  update() {
    const { recording, cursor } = this.run;
    const pairs = this.cutPairs();
    for (const { machine, element, status, body } of this.cards.values()) {
      const state = STATES[machine.state.get(cursor.point)];
      const cut = pairs.filter(pair => pair.includes(machine.index)).length;
      const isActive = recording.controller.get(cursor.point, -1) === machine.index;
      element.className = `card ${state}${cut > 0 ? ' is-cut' : ''}`;
      const role = isActive ? 'active controller' : machine.is_broker && machine.is_controller && 'controller';
      status.replaceChildren(...[
        (state !== 'running' || !role) && make('span', { class: `state-word ${state}` }, state),
        role && make('span', { class: isActive && 'active' }, role),
      ].filter(Boolean));
      element.dataset.cut = cut > 0 ? `✕ ${cut}` : '';
      if (machine.is_broker) body.replaceChildren(...this.replicas(machine));
      if (machine.isClient) body.replaceChildren(...this.counts(machine));
    }
    this.cutList.textContent = this.cutSentences().join('; ');
    this.drawCuts(pairs);
  }

  counts(machine) {
    const line = (label, track) => make('div', { class: 'figures' }, make('span', {}, label), make('b', {}, track.get(this.run.cursor.point)));
    const writes = !machine.acked.isEmpty || machine.in_flight.value.some(count => count > 0);
    return [
      ...(writes ? [line('acknowledged', machine.acked), line('in flight', machine.in_flight)] : []),
      ...(machine.read.isEmpty ? [] : [line('consumed', machine.read)]),
    ];
  }

  replicas(machine) {
    const { recording, cursor, partition: selected } = this.run;
    const shown = recording.partitions.filter(partition => !partition.isInternal || partition === selected);
    const [rows, cells] = [[], []];
    for (const partition of shown) {
      const committed = committedAt(partition, cursor.point);
      const role = committed ? roleOf(committed, machine.node) : '';
      if (!role) continue;
      const offset = track => Math.max(track?.get(cursor.point, 0) ?? 0, 0);
      const log = partition.replicas.find(replica => replica.machine === machine.index);
      const replica = { partition, role, end: offset(log?.end), mark: offset(log?.mark) };
      if (shown.length > DETAILED_PARTITIONS) cells.push(this.replicaCell(replica));
      if (shown.length <= DETAILED_PARTITIONS || partition === selected) {
        rows.push(replicaRow(replica, Math.max(1, ...partition.replicas.map(other => offset(other.end)))));
      }
    }
    return cells.length > 0 ? [make('div', { class: 'replica-cells' }, cells), ...rows] : rows;
  }

  replicaCell({ partition, role, end, mark }) {
    return make('i', {
      class: `cell ${role.replaceAll(' ', '-')}${partition === this.run.partition ? ' is-selected' : ''}`,
      title: `${partition.name}: ${role}, log end offset ${end}, high watermark ${mark}`,
      'data-partition': partition.index,
    });
  }

  /** Returns the cuts at the cursor, with only the machines that have a card. */
  cuts() {
    const { recording, cursor } = this.run;
    const shown = machines => machines.filter(index => this.cards.has(index));
    return recording.cuts
      .filter(cut => cut.start_us <= cursor.time && cursor.time < (cut.end_us ?? Infinity))
      .map(cut => ({ from: shown(cut.from), to: shown(cut.to), traffic: cut.traffic }))
      .filter(cut => cut.from.length > 0 && cut.to.length > 0);
  }

  /** Returns each pair of machines between which a link is cut, in either direction. */
  cutPairs() {
    const pairs = new Map();
    for (const cut of this.cuts()) {
      for (const from of cut.from) {
        for (const to of cut.to) {
          const pair = [Math.min(from, to), Math.max(from, to)];
          if (from !== to) pairs.set(String(pair), pair);
        }
      }
    }
    return [...pairs.values()];
  }

  /** Describes the cuts. The two directions of one are joined. */
  cutSentences() {
    const names = machines => {
      const first = machines.slice(0, 4).map(index => this.cards.get(index).machine.name).join(', ');
      return machines.length > 4 ? `${first} and ${machines.length - 4} more` : first;
    };
    const sentences = new Map();
    for (const { from, to, traffic } of this.cuts()) {
      const key = [[String(from), String(to)].sort(), traffic].join('|');
      const first = sentences.get(key) ?? { from, to, traffic };
      sentences.set(key, { ...first, isMutual: sentences.has(key) && (first.isMutual || String(first.from) === String(to)) });
    }
    return Array.from(sentences.values(), ({ from, to, traffic, isMutual }) => {
      const sides = String(from) === String(to) ? `among ${names(from)}` : `${names(from)} ${isMutual ? '↔' : '→'} ${names(to)}`;
      return `✕ ${traffic.join(' and ') || 'all'} links cut: ${sides}`;
    });
  }

  /** Draws an arc between two cards of one row, and a straight line between rows. */
  drawCuts(pairs) {
    const origin = pairs.length > 0 && this.element.getBoundingClientRect();
    const line = pair => {
      const [upper, lower] = pair.map(index => this.cards.get(index).element.getBoundingClientRect()).sort((a, b) => a.top - b.top);
      const [x1, x2] = [upper, lower].map(box => box.left + box.width * 0.7 - origin.left);
      const isRow = upper.bottom > lower.top;
      const [y1, y2] = [(isRow ? upper.top : upper.bottom) - origin.top, lower.top - origin.top];
      const [x, y] = [(x1 + x2) / 2, isRow ? y1 - Math.min(Math.abs(x2 - x1) / 22 + 2, 26) : (y1 + y2) / 2];
      return [
        make('svg:path', { class: 'link', d: `M${x1} ${y1}Q${x} ${2 * y - (y1 + y2) / 2} ${x2} ${y2}` }),
        make('svg:path', { d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8` }),
      ];
    };
    this.lines.replaceChildren(...(pairs.length <= DRAWN_CUTS ? pairs.flatMap(line) : []));
  }

  legend() {
    const cell = role => make('span', {}, make('i', { class: `cell ${role.replaceAll(' ', '-')}` }), role);
    return make('p', { class: 'legend replica-legend' }, ['leader', 'in sync', 'eligible', 'out of sync'].map(cell),
      make('span', {}, make('span', { class: 'log' }, make('i', { style: 'width: 60%' })), 'log, filled up to the high watermark (HW)'));
  }
}

function groupTitle(machine) {
  if (machine.rack) return `rack ${machine.rack}`;
  if (machine.isClient) return 'clients';
  if (machine.is_zookeeper) return 'ZooKeeper';
  return machine.is_broker ? 'brokers' : 'controllers';
}

/** Draws a replica with its offsets. `longest` is the highest log end offset of the partition. */
function replicaRow({ partition, role, end, mark }, longest) {
  const kind = role.replaceAll(' ', '-');
  return make('div', { class: `replica ${kind}` },
    make('div', { class: 'figures' }, make('span', { class: 'partition', title: partition.name }, make('bdi', {}, partition.name)), make('b', {}, make('i', { class: `cell ${kind}` }), role)),
    make('span', { class: 'log', style: `width: ${end / longest * 100}%` }, make('i', { style: `width: ${Math.min(mark / (end || 1), 1) * 100}%` })),
    make('div', { class: 'figures' }, make('span', { title: 'log end offset' }, `end ${end}`), make('span', { title: 'high watermark' }, `HW ${mark}`)));
}
