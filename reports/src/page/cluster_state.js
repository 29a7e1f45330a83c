/** Returns the tables that show the cluster state at the cursor. */
function clusterStateTables(run) {
  const { recording, partition, cursor } = run;
  const committed = partition && committedAt(partition, cursor.point);
  return [
    nodesTable(run, committed),
    clientsTable(run),
    partitionsTable(run),
    make('div', {}, make('h3', {}, 'Events around this time'), linesAround(recording, run)),
  ];
}

function swatch(machine) {
  return make('span', { class: 'swatch', style: `--colour: ${colourOf(machine)}` });
}

function nodesTable(run, committed) {
  const { recording, partition, cursor } = run;
  const active = recording.controller.get(cursor.point, -1);
  const row = machine => {
    const replica = partition?.replicas.find(one => one.machine === machine.index);
    const [end, mark] = ['end', 'mark'].map(name => replica?.[name].get(cursor.point, -1) ?? -1);
    const state = STATES[machine.state.get(cursor.point)];
    const role = committed && machine.is_broker ? roleOf(committed, machine.node) : '';
    return {
      cells: [
        [machine.is_broker ? swatch(machine) : null, machine.name, active === machine.index ? make('span', { class: 'note' }, ' active controller') : null],
        make('span', { class: `state-word ${state}` }, state),
        make('span', { class: role === 'leader' ? 'leader-word' : '' }, role || '–'),
        end < 0 ? '–' : end,
        mark < 0 ? '–' : mark,
      ],
    };
  };
  const title = partition ? `Nodes and their replicas of ${partition.name}` : 'Nodes';
  return table(title, ['node', 'state', 'role', 'log end offset', 'high watermark'], run.machines().filter(one => !one.isClient).map(row));
}

function clientsTable(run) {
  const { partition, cursor } = run;
  const clients = run.machines().filter(machine => machine.isClient);
  if (clients.length === 0) return null;
  const row = machine => {
    const consumer = partition?.consumers.find(one => one.machine === machine.index);
    const position = consumer?.position.get(cursor.point, -1) ?? -1;
    const figure = track => (track.isEmpty ? '–' : track.get(cursor.point));
    return [machine.name, figure(machine.acked), figure(machine.in_flight), figure(machine.read), position < 0 ? '–' : position];
  };
  return table('Clients, in records', ['client', 'acknowledged', 'in flight', 'consumed', 'position'], clients.map(row));
}

/** The maximum number of rows in the partition table. */
const PARTITIONS = 12;

function partitionsTable(run) {
  const { recording, cursor } = run;
  const own = recording.partitions.filter(one => one.committed.length > 0 && (!one.isInternal || one === run.partition));
  const index = Math.max(own.indexOf(run.partition), 0);
  const first = Math.min(Math.max(index - PARTITIONS / 2, 0), Math.max(own.length - PARTITIONS, 0));
  const ids = nodes => `[${nodes.join(',')}]`;
  const row = partition => {
    const state = committedAt(partition, cursor.point);
    const choose = make('button', { type: 'button', class: 'plain', click: () => run.choose(partition) }, partition.name);
    if (!state || state.replicas.length === 0) return { class: 'faint', cells: [choose, '–', '–', '–', '–', 'does not exist'] };
    return {
      'aria-current': partition === run.partition,
      cells: [choose, state.leader ?? 'none', state.leader_epoch, ids(state.isr), ids(state.elr), ids(state.replicas)],
    };
  };
  const shown = own.slice(first, first + PARTITIONS);
  const title = shown.length < own.length ? `Partitions, ${shown.length} of ${own.length}` : 'Partitions, as committed';
  return table(title, ['partition', 'leader', 'epoch', 'ISR', 'ELR', 'replicas'], shown.map(row));
}

/** Lists the trace lines before and after the cursor. */
function linesAround(recording, run) {
  const { lines, time, event, machines } = recording;
  const now = run.lineAt(run.cursor.point);
  const line = index => {
    const { at, machine, description } = lines[index];
    return make('li', { class: index > now ? 'to-come' : '', 'aria-current': index === now },
      make('button', { type: 'button', class: 'plain', click: () => run.goTo({ event: event[at], time: time[at] }) }, seconds(time[at])),
      make('span', { class: 'node' }, machine === null ? 'world' : machines[machine].name),
      make('span', {}, description));
  };
  const indices = [];
  for (let index = Math.max(now - 5, 0); index < Math.min(Math.max(now, 0) + 5, lines.length); index += 1) indices.push(index);
  return make('ol', { class: 'events' }, indices.map(line));
}
