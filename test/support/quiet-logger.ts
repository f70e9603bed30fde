import type { Logger } from '../../src/log.ts';

/** Returns a logger that appends `LEVEL message` to `lines`, for assertions on log output. */
export function keepingLogger(lines: string[] = []): Logger {
  const at = (level: string) => (message: string | (() => string)) => {
    lines.push(`${level} ${typeof message === 'function' ? message() : message}`);
  };
  const logger: Logger = {
    debug: at('DEBUG'),
    info: at('INFO'),
    warn: at('WARNING'),
    error: at('ERROR'),
    critical: at('CRITICAL'),
    child: () => logger,
    isEnabled: () => true,
  };
  return logger;
}
