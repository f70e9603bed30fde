"""The old manager runs jobs in threads of the API process, so a restart loses them all."""

from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

from video_processing import process_video


class JobManager:
    def __init__(self):
        self.jobs = {}
        self.executor = ThreadPoolExecutor(max_workers=2)

    def create_job(self, filename, input_path, output_path):
        job_id = str(uuid4())
        job = {"original_filename": filename, "input_path": input_path, "output_path": output_path}
        self.jobs[job_id] = {**job, "status": "pending", "message": "", "result": None}
        return job_id

    def submit_job(self, job_id):
        self.executor.submit(self._run, self.jobs[job_id])

    def get_job_status(self, job_id):
        return {key: self.jobs[job_id][key] for key in ("status", "message", "result")}

    @staticmethod
    def _run(job):
        job["status"] = "running"
        try:
            job["result"] = process_video(job, tell=lambda message: job.update(message=message))
            job["status"] = "completed"
        except Exception as error:
            job.update(status="failed", message=str(error))
