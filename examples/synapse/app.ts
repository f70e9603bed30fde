/** The workers' app. It shares its settings with the Python side. */
import { Celeriac } from 'celeriac';

export const app = new Celeriac('synapse');
app.configFromObject(new URL('settings.json', import.meta.url));
app.autodiscoverTasks(['./tasks'], { from: import.meta.url });
