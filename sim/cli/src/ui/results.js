/** The number of effects and of changes that are shown before the rest is folded. */
const FIRST_ROWS = 3;

/** The result of the current text beside the previous one, its other seeds, its remedies, and the page of its run. */
class Results {
  constructor(app) {
    this.app = app;
    this.element = make('div', { class: 'results' });
    this.seeds = make('div', { class: 'seeds' });
    this.advice = make('div', { class: 'advice' });
  }

  clear() {
    [this.run, this.document, this.previous] = [];
    this.element.replaceChildren();
  }

  /** Marks the result as that of an earlier text. */
  setStale(isStale) {
    this.element.classList.toggle('is-stale', isStale);
    for (const button of [...this.seeds.querySelectorAll('button'), ...this.advice.querySelectorAll('button')]) button.disabled = isStale;
  }

  show(data, document) {
    const isSameScenario = this.document?.original === document.original;
    if (!isSameScenario) this.previous = null;
    else if (this.document.text !== document.text) this.previous = this.summary;
    const { verdict, summary, effects } = data;
    [this.summary, this.document] = [{ verdict, summary, effects, text: document.text }, document];
    this.run = new Run(data, new Injector(this.app), isSameScenario ? this.run : undefined);
    const current = make('div', { class: 'current', 'aria-live': 'polite' },
      header(verdict, summary, runDetails(data)), effectList(effects));
    this.seeds.replaceChildren();
    keepingFocus(() => {
      this.element.replaceChildren(...[
        unmodelledNotice(data),
        make('div', { class: 'comparison' }, current, this.previous && previousCard(this.previous, document.text)),
        this.seeds,
        this.advice,
        data.about && document.text === document.original ? make('p', { class: 'about' }, data.about) : null,
        document.remarks?.length > 0 ? folded(`${counted(document.remarks.length, 'note')} on the imported configuration`, document.remarks) : null,
        ...runSections(this.run),
      ].filter(Boolean));
      this.showAdvice(data, null);
      this.run.timeline.draw();
    });
    this.setStale(false);
  }

  /** Adds the verdict of a seed to the list, which is sorted by seed. */
  addSeed({ seed, verdict, summary }) {
    const button = this.seedButton(seed, { title: summary, 'data-seed': seed }, `seed ${seed} `, verdictLabel(verdict));
    const next = [...this.seeds.children].find(other => Number(other.dataset.seed) > Number(seed));
    this.seeds.insertBefore(button, next ?? null);
  }

  /** Shows the result over all seeds. */
  showWorstSeed({ seed, verdict, summary, notes }) {
    const isShown = seed === this.seeds.firstChild.dataset.seed;
    this.seeds.append(
      make('p', {}, verdictLabel(verdict), ` ${summary} `, isShown ? '' : this.seedButton(seed, {}, `Show the worst: seed ${seed}`)),
      ...notes.map(note => make('p', { class: 'note' }, note)));
  }

  /** Creates a button that writes a seed into the text, and so shows its run. */
  seedButton(seed, attributes, ...content) {
    const click = () => this.app.act(null, { action: 'set', path: 'seed', value: seed });
    return make('button', { type: 'button', click, ...attributes }, ...content);
  }

  /** Shows the changes. `texts` has the text with each of them; it is null while they are being tested. */
  showAdvice({ changes, notes }, texts) {
    const row = ([description, result]) => make('li', {},
      texts?.[description]
        ? make('button', { type: 'button', 'aria-label': `Apply ${description}`, click: () => this.app.enqueue(() => this.app.setText(texts[description])) }, 'Apply')
        : make('span'),
      make('span', {}, description, make('span', { class: 'note' }, ` – ${texts ? result : 'testing…'}`)));
    const first = changes.filter(([description]) => !texts || texts[description]).slice(0, FIRST_ROWS);
    const others = changes.filter(change => !first.includes(change));
    this.advice.replaceChildren(...[
      first.length > 0 && make('ul', { class: 'remedies', 'aria-label': 'remedies' }, first.map(row)),
      others.length > 0 && make('details', {}, make('summary', {}, counted(others.length, 'other change')), make('ul', { class: 'remedies' }, others.map(row))),
      ...notes.map(note => make('p', {}, note)),
    ].filter(Boolean));
  }
}

function folded(summary, items) {
  return make('details', {}, make('summary', {}, summary), make('ul', { class: 'effects' }, items.map(item => make('li', {}, item))));
}

function effectList(effects) {
  const items = effects.map(([subject, effect, reason]) => [subject ? `${subject}: ${effect}` : effect, reason ? make('span', { class: 'note' }, ` – ${reason}`) : null]);
  return [
    make('ul', { class: 'effects' }, items.slice(0, FIRST_ROWS).map(item => make('li', {}, item))),
    items.length > FIRST_ROWS ? folded(counted(items.length - FIRST_ROWS, 'more effect'), items.slice(FIRST_ROWS)) : null,
  ];
}

/** Shows an earlier result, and the lines in which its text differs from the current one. */
function previousCard({ verdict, summary, effects, text }, currentText) {
  const changed = [...missingLines(text, currentText).map(line => `− ${line}`), ...missingLines(currentText, text).map(line => `+ ${line}`)];
  return make('section', { class: 'previous', 'aria-label': 'previous result' },
    make('p', {}, make('span', { class: 'note' }, 'Before: '), verdictLabel(verdict), ` ${summary}`),
    effectList(effects.map(([subject, effect]) => [subject, effect])),
    make('div', { class: 'changed' }, changed.slice(0, 4).map(line => make('code', { title: line }, line)),
      changed.length > 4 ? make('code', {}, counted(changed.length - 4, 'more line')) : null));
}

/** Returns the lines of a text that another one lacks. */
function missingLines(text, other) {
  const split = whole => whole.split('\n').map(line => line.trim().replace(/\s+/g, ' ')).filter(Boolean);
  const remaining = split(other);
  const missing = [];
  for (const line of split(text)) {
    const index = remaining.indexOf(line);
    if (index < 0) missing.push(line);
    else remaining.splice(index, 1);
  }
  return missing;
}
