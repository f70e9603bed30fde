about: a bank's customer data, checked by rules that a language model writes, in jobs that can be paused
start:
  database: node database/server.ts
  model: node language-model/stand-in.ts
  data-worker: celeriac -A app.ts worker -l info -n data@%h -Q data_profiling,sample_selection
  llm-worker: celeriac -A app.ts worker -l info -n llm@%h -Q llm,default -B
  manager: celeriac -A app.ts manager --port 0 --open-access
env:
  OPENAI_BASE_URL: $MODEL_URL
  OPENAI_API_KEY: ${OPENAI_API_KEY:-none}
show:
  - node database/load.ts
  - python python/show.py
