about: a video worker in place of threads in the API, with the old manager behind a flag
needs: [ffmpeg]
start:
  worker: celeriac -A tasks.ts worker -l info -Q video_processing
  python-worker: celery --workdir python -A library:celery_app worker -l info -n python@%h -P solo
  manager: celeriac -A tasks.ts manager --port 0 --open-access
show: python python/show.py
