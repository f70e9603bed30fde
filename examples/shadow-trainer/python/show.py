"""Processes the same video with the old and the new manager, and shows a job that takes too long."""

import filecmp
import os
import tempfile
import time

from celery_job_manager import CeleryJobManager
from film import film
from job_manager import JobManager
from library import open_library


def job_manager():
    """The feature flag. Unset it to use the old manager."""
    return CeleryJobManager() if os.environ.get("USE_CELERY") else JobManager()


def process(video, output, **options):
    manager = job_manager()
    job_id = manager.create_job("run.mp4", video, output)
    print(f"\n{type(manager).__name__}, job {job_id}", options or "")
    manager.submit_job(job_id, **options)
    while (job := manager.get_job_status(job_id))["status"] in ("pending", "running"):
        print(f"\r  {job['message']:<40}", end="", flush=True)
        time.sleep(0.05)
    print(f"\r  {job['status']:<40}\n  {job['result'] or job['message']}")


folder = tempfile.mkdtemp(prefix="shadow-trainer-")
video, old, new, late = (f"{folder}/{name}.mp4" for name in ("run", "old", "new", "late"))
film(video)
process(video, old)
os.environ["USE_CELERY"] = "1"
process(video, new)
process(video, late, soft_time_limit=0.1)

assert filecmp.cmp(old, new, shallow=False), "the managers disagree"
print("\nBoth managers made the same video.")
with open_library(folder) as db:
    for video_id, path in db.execute("SELECT id, path FROM videos"):
        print(f"The Python worker saved {os.path.basename(path)} as video {video_id}.")
