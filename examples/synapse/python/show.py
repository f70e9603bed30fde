"""The demo: pauses and resumes a job from Python and over HTTP, then runs a workflow and prints its result."""

import json
import os
import time
from urllib.request import Request, urlopen

from celery import chain, group
from celery_app import execute_rules, generate_report, generate_rules, intelligent_sample, summarize_report
from job_manager import JobManager

VERSION = "2026-01"
ATTRIBUTES = "customer_id name birth_date email phone country status opened_on credit_limit".split()

manager = JobManager()


def over_http(method, path):
    with urlopen(Request(os.environ["MANAGER_URL"] + path, method=method)) as response:
        return json.load(response)


def wait(job_id, is_there):
    while not is_there(job := manager.get_job_status(job_id)):
        if job["status"] == "failed":
            raise SystemExit(f"job {job_id} failed")
        time.sleep(0.02)
    return job


def wait_for_pause(job_id, by):
    job = wait(job_id, lambda job: job["status"] == "paused")
    print(f"  paused {by:<12} {job['progress']['current']} of {len(ATTRIBUTES)} are done", flush=True)


print("\nA language model writes rules for each attribute, in a job:")
job = manager.create_job(generate_rules.name, version_id=VERSION, attributes=ATTRIBUTES)
wait(job, lambda job: job["progress"])
manager.pause_job(job)
wait_for_pause(job, by="by Python")

job = manager.resume_job(job)
wait(job, lambda job: job["progress"])
over_http("POST", f"/jobs/{job}/pause")
wait_for_pause(job, by="over HTTP")

job = over_http("POST", f"/jobs/{job}/resume")["new_job_id"]
wait(job, lambda job: job["status"] == "completed")
print("  completed")

print("\nPython sends a workflow: all rules side by side, their report, then a summary and a sample:")
workflow = chain(
    group(execute_rules.s(VERSION, attribute) for attribute in ATTRIBUTES),
    generate_report.s(),
    group(summarize_report.s(), intelligent_sample.s(2)),
)
result = workflow.delay()
summary, sample = result.get(timeout=60)
for finding in result.parent.get():
    print(f"  {finding['attribute']:<14} {finding['rule']['kind']:<10} {finding['broken']:>5} rows break it")
print(f"  {summary}")
print(f"  Customers to look at: {', '.join(sample)}")

print("\nThe beat sends a health check:")
checks = []
while not checks:
    jobs = over_http("GET", "/jobs?status=completed")["jobs"]
    checks = [job["result"] for job in jobs if job["task_name"].endswith("health_check")]
    time.sleep(0.1)
print(f"  {checks[0]['status']}: {', '.join(checks[0]['workers'])}")
