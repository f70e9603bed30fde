about: orders as customers save them, matched to articles by a model, reported as a spreadsheet, by e-mail and by webhook
env:
  SCHEDULE: ../../.cache/example/matchbot/schedule.json # the last run times
  OPENAI_BASE_URL: $MODEL_URL
  OPENAI_API_KEY: ${OPENAI_API_KEY:-none}
  SMTP_URL: $MAIL_URL
  WEBHOOK_URL: $RECEIVER_URL
  WEBHOOK_SECRET: YSBzZWNyZXQgdGhhdCBib3RoIHNpZGVzIGtub3c=
start:
  model: node model.ts
  mail: node mail.ts
  receiver: python python/receiver.py
  worker: celeriac -A app.ts worker -l info -Q default,file_processing,ai_matching,reports,cleanup -B -s $SCHEDULE
  manager: celeriac -A app.ts manager --port 0 --open-access
show:
  - python python/first_steps.py
  - python python/show.py
