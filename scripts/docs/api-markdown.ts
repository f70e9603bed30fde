/** Edits the Markdown that TypeDoc's plugin writes, where the plugin has no option for it. */

/** The parts of a page that say nothing, or only repeat what is next to them. They are removed in this order. */
const NOISE: readonly RegExp[] = [
  // Rows without a description, then tables without any, then tables that have become empty.
  /^\| .+ \| - \|\n/gmu,
  /^(?:#+ (?:Type )?Parameters\n\n)?\| (?:Name|Parameter|Type Parameter) \|(?!.*Description).*\n(?:\|.+\n)+\n?/gmu,
  /^(?:#+ .+\n\n)?\|.+\n\| -{6} .+\n(?!\|)\n?/gmu,
  // Sections that repeat the signature.
  /^#+ (?:Implementation of|Inherited from|Overrides|Returns)\n\n.+\n(?:\n(?=#|<a id|\*\*\*)|$(?![^]))/gmu,
  /^(?:\*\*\*\n\n)?#+ Type Literal\n\n.+\n\n/gmu,
  /^#+ (?:Get|Set|Call) Signature\n\n/gmu,
  // A base type that has no entry to link to. Its members are listed with the type's own.
  /^#+ (?:Extends|Implements)\n\n- `(?!Error`|Omit`)\w+`(?:\\<`App`\\>)?\n\n/gmu,
  // The type of a variable or union that is too long to read. A table or a guide describes its members.
  /^> (?:`const` \*\*\w+\*\*:|\*\*\w+\*\* =) .{600,}\n\n/gmu,
];

/** Returns the page without noise, and with links to its own entries and to the guides that it names. */
export function tidy(page: string): string {
  const text = NOISE.reduce((rest, noise) => rest.replaceAll(noise, ''), page)
    .replaceAll('__namedParameters', 'options')
    // The core names this class by an alias, which TypeDoc does not link.
    .replaceAll('`PublicContext`', '[`TaskContext`](celeriac.md#api-taskcontext)')
    .replaceAll(/(?<![`/])\bdocs\/([\w/-]+\.md)/gu, '[$&](../../$1)');
  return withContents(text);
}

/** Adds links to all exports before the first section. */
function withContents(page: string): string {
  const [introduction = '', ...sections] = page.split(/^(?=## )/mu);
  const lists = sections.flatMap((section) => {
    const title = section.slice('## '.length, section.indexOf('\n'));
    const links = [...section.matchAll(/^<a id="(.+)"><\/a>\n\n### (?:`abstract` )?(.+)$/gmu)].map(
      ([, anchor, name]) => `[${name}](#${anchor})`,
    );
    return links.length === 0 ? [] : [`**${title}:** ${links.join(', ')}\n\n`];
  });
  return [introduction, ...lists, ...sections].join('');
}
