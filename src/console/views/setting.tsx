/** Describes one setting, with lines to paste. Advice links here, so it needs neither the manual nor a login. */
import { useState } from 'preact/hooks';
import { Card, Code, DetailList, Empty, Loaded, Page } from '../parts/basics.tsx';
import type { Route } from '../route.ts';
import { useSettings } from '../settings.ts';

export function SettingView({ id: name }: Route) {
  return (
    <Page title={`Setting ${name}`} actions={<button onClick={() => history.back()}>Back</button>}>
      <Loaded from={useSettings()}>
        {(settings) => {
          const setting = settings.find((each) => each.name === name);
          if (setting === undefined) return <Empty>There is no such setting.</Empty>;
          return (
            <>
              <div class="card">
                <DetailList
                  items={{
                    Meaning: setting.meaning,
                    Default: setting.default && <code>{setting.default}</code>,
                    'To change it': setting.where,
                  }}
                />
              </div>
              {setting.examples.map(({ label, code }) => (
                <Card title={label} aside={isSecureContext && <Copy code={code} label={label} />}>
                  <Code>{code}</Code>
                </Card>
              ))}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

/** Browsers offer the clipboard only over HTTPS and on localhost. */
function Copy({ code, label }: { code: string; label: string }) {
  const [outcome, setOutcome] = useState('');
  const copy = (): void =>
    void navigator.clipboard.writeText(code).then(
      () => setOutcome('Copied'),
      () => setOutcome('The browser did not allow copying'),
    );
  return (
    <>
      <span class="quiet" aria-live="polite">
        {outcome}
      </span>
      <button aria-label={`Copy: ${label}`} onClick={copy}>
        Copy
      </button>
    </>
  );
}
