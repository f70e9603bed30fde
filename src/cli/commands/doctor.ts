/**
 * `celeriac doctor`: reports problems that can lose tasks, delay them or cause unexpected behavior, and how to fix
 * each. Celery has no such command.
 */
import { Command } from 'commander';
import { oldZoneDataWarning } from '../../beat/schedules/zone-warnings.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { examine } from '../doctor/examine.ts';
import { surprises, type Finding } from '../doctor/finding.ts';
import { EX_FAILURE } from '../base/exit-codes.ts';
import { seconds } from '../base/options.ts';
import { print, printJson } from '../base/printing.ts';

interface DoctorFlags {
  readonly timeout: number;
  readonly json?: boolean;
}

const HEADINGS: Readonly<Record<Finding['cost'], string>> = {
  loses: 'Would lose work',
  delays: 'Would delay work',
  surprises: 'May surprise',
};

export function doctorCommand(): Command {
  return new Command('doctor')
    .summary('Check Redis, settings, machine and workers.')
    .description(
      'Check Redis, settings, machine and workers for anything that can lose work, delay it or surprise you,' +
        ' and suggest fixes. Exits with 1 if work can be lost.',
    )
    .option('-t, --timeout <seconds>', 'how long to wait for replies from workers', seconds, 1)
    .option('--json', 'print {"findings": [{"cost", "text"}]}')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs doctor\n')
    .action(async ({ timeout, json }: DoctorFlags, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false, autoDetect: true });
      await app.loadTasks();
      const findings = await examine(app, timeout);
      // A manager shows the other findings too. It leaves out this one, because its Node.js may differ from beat's.
      const zoneWarning = oldZoneDataWarning();
      if (zoneWarning !== null) findings.push(surprises(zoneWarning));
      await app.close();
      if (json === true) printJson({ findings });
      else show(findings);
      if (findings.some(({ cost }) => cost === 'loses')) process.exitCode = EX_FAILURE;
    });
}

function show(findings: readonly Finding[]): void {
  if (findings.length === 0) print('Nothing found that would lose work, delay it or surprise.');
  for (const [cost, heading] of Object.entries(HEADINGS)) {
    const texts = findings.filter((finding) => finding.cost === cost).map(({ text }) => text);
    if (texts.length > 0) print(`${heading}:\n${texts.map((text) => `- ${printable(text)}`).join('\n')}\n`);
  }
}
