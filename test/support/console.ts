/** Drives the console in Chromium as an operator does, and checks each page for accessibility and clipped content. */
import { expect } from '@jest/globals';
import axe from 'axe-core';
import { chromium, type Browser, type Locator, type Page } from 'playwright-core';
import { autoClose } from './cleanup.ts';
import { executablePath } from './chromium.ts';
import { until } from './until.ts';

/** Without a Chromium on the PATH, the console's tests count as skipped. */
export const hasChromium = executablePath !== undefined;

/** Lists what overflows the screen or its own box. Only the graph of a canvas may scroll sideways. */
const CLIPPED = `[...document.querySelectorAll('header *, main *')]
  .filter((each) => each.checkVisibility() && each.clientWidth > 1 && !each.closest('.canvas, .chart, input, select, thead'))
  .filter((each) => each.getBoundingClientRect().right > innerWidth + 1 || each.scrollWidth > each.clientWidth + 1)
  .map((each) => each.outerHTML.slice(0, 150))`;

/**
 * Lists the texts outside of links that count tasks or name a setting. The heading of a card or the button of a selection counts the list beside it,
 * parts that cannot be identified have no list, and the page of a setting describes it.
 */
const UNLINKED_TEXTS = String.raw`(() => {
  const copy = document.querySelector('main').cloneNode(true);
  for (const each of copy.querySelectorAll('a, .bulk button, .card h2, .canvas, .chart, pre, code, option')) each.replaceWith('|');
  const counts = /\b[1-9][\d,]* (?:more |running )?(?:task|message|part|ahead|refused)(?!s? (?:that )?cannot be|s? deleted)/;
  const settings = /\b(?:task|worker|result|celeriac)_[a-z_]+/;
  const pattern = new RegExp(counts.source + (location.hash.startsWith('#/settings/') ? '' : '|' + settings.source), 'g');
  return copy.textContent.match(pattern) ?? [];
})()`;

/** Defines `runTimers()` in a page, which runs its pending timers of a second or more. */
const TIMERS = `{
  const [pending, set, clear] = [new Map(), setTimeout, clearTimeout];
  window.setTimeout = (run, ms, ...args) => {
    const id = set(() => (pending.delete(id), run(...args)), ms);
    if (ms >= 1000) pending.set(id, () => run(...args));
    return id;
  };
  window.clearTimeout = (id) => (pending.delete(id), clear(id));
  window.runTimers = () => [...pending].forEach(([id, run]) => (clearTimeout(id), run()));
}`;

export class Operator {
  /** Script errors, injected scripts, and requests to other addresses. */
  readonly troubles: string[] = [];
  /** Links followed since the last `open`. */
  clicks = 0;

  readonly browser: Browser;
  readonly page: Page;
  readonly home: string;

  private constructor(browser: Browser, page: Page, home: string) {
    [this.browser, this.page, this.home] = [browser, page, home];
    page.setDefaultTimeout(60_000);
    const note = (text: string): void => void this.troubles.push(text);
    page.on('pageerror', ({ message }) => note(message));
    page.on('dialog', (dialog) => note(`a script has run: ${dialog.message()}`));
    page.on('console', (message) => /Content Security|Trusted/u.test(message.text()) && note(message.text()));
    page.on('request', (request) => request.url().startsWith(home) || note(`a request left: ${request.url()}`));
  }

  static async start(home: string): Promise<Operator> {
    const args = ['--disable-background-networking', '--disable-component-update'];
    const browser = autoClose(await chromium.launch({ executablePath: executablePath ?? '', args }));
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    await page.addInitScript(TIMERS);
    return new Operator(browser, page, home);
  }

  /** Resolves like `change`, and meanwhile makes the page poll twice a second. */
  async polling(change: Promise<void>): Promise<void> {
    const poll = (): void => void this.page.evaluate('runTimers()').catch(() => undefined);
    const timer = setInterval(poll, 500);
    poll();
    await change.finally(() => clearInterval(timer));
  }

  async open(fragment = ''): Promise<void> {
    this.clicks = 0;
    await this.moveAway();
    await this.page.goto(`${this.home}/#/${fragment}`);
  }

  /** Takes the pointer off the rows, which do not change while it rests on them. */
  moveAway(): Promise<void> {
    return this.page.mouse.move(0, 0);
  }

  async follow(name: string | RegExp, within: Locator | Page = this.page): Promise<void> {
    this.clicks += 1;
    await within.getByRole('link', { name }).first().click();
    await this.moveAway();
  }

  async type(label: string, text: string): Promise<void> {
    this.clicks += 1;
    await this.page.getByLabel(label, { exact: true }).fill(text);
    await this.page.keyboard.press('Enter');
  }

  sees(text: string | RegExp, within: Locator | Page = this.page): Promise<void> {
    return within.getByText(text).filter({ visible: true }).first().waitFor();
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole('button', { name }).first();
  }

  /** Finds an action, whether it is a button or an item of a closed menu. */
  action(name: string | RegExp): Locator {
    const item = this.page.getByRole('menuitem', { name, includeHidden: true });
    return this.page.getByRole('button', { name }).or(item).first();
  }

  /** Clicks an action, after opening its menu if it is in one. */
  async choose(name: string | RegExp): Promise<void> {
    const action = this.action(name);
    if ((await action.getAttribute('role')) === 'menuitem') await action.locator('xpath=../../button').click();
    await action.click();
  }

  /** Waits for a condition on the overview, and unfolds the list if the condition is not among the first. */
  async condition(text: string | RegExp): Promise<Locator> {
    const row = this.page.locator('.conditions li').filter({ hasText: text }).first();
    await row.waitFor({ state: 'attached' });
    await this.page.evaluate('document.querySelector(".verdict details")?.setAttribute("open", "")');
    await row.waitFor();
    return row;
  }

  table(label: string): Locator {
    return this.page.getByRole('group', { name: label, exact: true });
  }

  row(table: string, text: string | RegExp): Locator {
    return this.table(table).locator('tbody tr').filter({ hasText: text });
  }

  /** Clicks a button, answers its dialog if it has one, and waits for the notice. */
  async act(
    button: string | RegExp | Locator,
    notice: string | RegExp,
    answer?: (dialog: Locator) => unknown,
  ): Promise<void> {
    await (typeof button === 'string' || button instanceof RegExp ? this.choose(button) : button.click());
    if (answer !== undefined) {
      const dialog = this.page.getByRole('dialog');
      await dialog.waitFor();
      await dialog.locator('.loading').waitFor({ state: 'hidden' });
      await answer(dialog);
      await dialog.locator('[type=submit]').click();
    }
    await this.page.getByRole('status').getByText(notice).waitFor();
    // A notice also closes by itself, so a click could find no button.
    await this.page.evaluate('document.querySelector(".notice button")?.click()');
    await this.moveAway();
  }

  async accessibilityFindings(): Promise<string[]> {
    if (!(await this.page.evaluate('"axe" in window'))) await this.page.evaluate(axe.source);
    const { violations } = await this.page.evaluate<axe.AxeResults>(
      'axe.run({ preload: false, resultTypes: ["violations"] })',
    );
    return violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
  }

  /** Checks the page on a dark phone and on a light desktop. */
  async inspect(): Promise<void> {
    const { page } = this;
    await until('all parts to be loaded', async () => (await page.locator('.loading').count()) === 0);
    for (const [look, colorScheme, width] of [
      ['phone', 'dark', 390],
      ['light', 'light', 1280],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      expect(await this.accessibilityFindings()).toEqual([]);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
      if (look === 'phone') expect(await page.evaluate(CLIPPED)).toEqual([]);
    }
    // The names of settings become links once their reference is loaded.
    let unlinked: string[] = [];
    await until('all links', async () => (unlinked = await page.evaluate(UNLINKED_TEXTS)).length === 0, 20_000).catch(
      () => undefined,
    );
    expect(unlinked).toEqual([]);
    expect(await page.locator('main').innerText()).not.toMatch(
      /\bceler(?:y|iac) (?:worker|beat|why|recover|control|queues)\b/u,
    );
  }
}

/** Confirms a dialog as it is. */
export const yes = (): void => undefined;
