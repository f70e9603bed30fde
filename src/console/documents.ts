/**
 * Types of the HTTP API's responses, limited to the fields that the console reads. See /openapi.json for the full
 * schemas.
 */

export interface Me {
  user: string;
  role: 'admin' | 'viewer' | 'user';
}

export interface ActionResult {
  message: string;
  sent?: { id: string; notes: string[] }[];
  refused?: { id: string; reason: string }[];
}

export interface Step {
  state: string;
  time: string;
  worker: string;
  exception: string | null;
}

export interface RelatedTask {
  id: string;
  name: string | null;
  state: string;
  parent_id: string | null;
}

export interface Task extends RelatedTask {
  time: string;
  queue: string | null;
  worker: string | null;
  args: string | null;
  kwargs: string | null;
  result: string | null;
  exception: string | null;
  traceback: string | null;
  runtime: number | null;
  retries: number;
  steps: Step[];
}

export interface ErrorGroup {
  error: string;
  count: number;
  names: string[];
  last: string;
}

export interface Counts {
  minutes: {
    time: string;
    succeeded: number;
    failed: number;
    retried: number;
    wait: number | null;
    runtime: number | null;
  }[];
  is_recording: boolean;
  gaps: { from: string; to: string; reason: 'no-recorder' | 'disconnected' | 'fell-behind' }[];
}

export interface Whereabouts {
  task_name: string | null;
  place: string;
  summary: string;
  advice: string | null;
  state: string | null;
  waits_for: {
    kind: string;
    task_id?: string;
    holder?: string | null;
    missing?: { task_id: string; place: string }[];
  } | null;
}

export interface Queue {
  name: string;
  queued: number;
  scheduled: number;
  limited: number;
  reserved: number;
  dead_letters: number;
  oldest_seconds: number | null;
  consumers: string[];
  paused_since: string | null;
}

export interface Limit {
  name: string;
  concurrency: number | null;
  rate: string | null;
  keys: { key: string; running: number; waiting: number }[];
}

export interface Worker {
  name: string;
  pool: string | null;
  concurrency: number | null;
  uptime: number | null;
  accepted: number;
  queues: string[];
  active: { id: string; name: string; started: number | null }[];
}

export interface Job {
  job_id: string;
  task_name: string | null;
  status: string;
  user_id: string | null;
  created_at: string | null;
  progress: { current?: unknown; total?: unknown; percentage?: unknown; message?: unknown } | null;
  result: unknown;
  error: { type: string; message: string; traceback: string | null } | null;
  resumed_as: string | null;
  new_job_id?: string;
  worker: string | null;
}

export interface DeadLetter {
  id: string;
  time: string;
  queue: string;
  reason: string;
  task: string | null;
  task_id: string | null;
  size: number;
  message: string | null;
}

export interface Schedule {
  name: string;
  task: string | null;
  schedule: string;
  enabled: boolean;
  can_disable: boolean;
  last_run: string | null;
  next_run: string | null;
}
