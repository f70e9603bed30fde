/** Recognizes advice for the command line, which the console must not show. */

const SUBCOMMANDS =
  'adopt|beat|call|control|dead-letter|dev|doctor|events|init|inspect|jobs|limits|manager|migrate|purge|queues|recover|' +
  'result|status|tasks|why|worker';

export const COMMAND = new RegExp(
  [
    // "A celeriac worker" and "no celeriac beat" are nouns.
    String.raw`(?<!\b(?:[Aa]|[Aa]ny|[Nn]o|[Tt]he|[Ee]ach|[Ee]very|other|one) )\bceler(?:y|iac) (?:${SUBCOMMANDS})(?![\w'])`,
    String.raw`\b(?:npm|npx|pip|redis-cli|sysctl|ulimit|docker|kubectl|manage\.py) [a-z-]`,
    String.raw`\b(?:ACL SETUSER|CONFIG SET) `,
    String.raw`\b[A-Z]+_[A-Z_]+=`,
    // A flag.
    String.raw`(?<=[\s("\x60])(?:-[A-Za-z]|--[a-z][a-z-]+)\b`,
  ].join('|'),
  'u',
);
