"""Pauses and resumes many jobs at random times, using both generations of Python job managers."""
import heapq
import json
import random
import sys
import time

from job_managers import JobManager, OldJobManager, client



def steer(count, items, seed, seconds):
    """Returns the ids that each job has had, in order. The last one is its current id."""
    chance = random.Random(seed)
    managers = (JobManager(), OldJobManager())
    begin = time.monotonic()
    jobs, agenda = [], []
    for i in range(count):
        name = f'fleet-{i}'
        if i % 2 == 0:
            ids = [managers[0].create_job('fleet.rows', name=name, count=items, metadata={'user_id': i})]
        else:
            ids = [managers[1].create_job('fleet.rows', 'fleet', {'name': name, 'count': items}, {'user_id': i})]
        jobs.append(ids)
        at = time.monotonic() - begin
        for _ in range(chance.choice((1, 1, 2))):
            at += chance.uniform(0, seconds)
            heapq.heappush(agenda, (at, i, 'pause'))
    while agenda:
        at, i, verb = heapq.heappop(agenda)
        time.sleep(max(0, at - (time.monotonic() - begin)))
        manager, job = managers[i % 2], jobs[i][-1]
        if verb == 'pause':
            manager.pause_job(job)
            # The delay ranges from zero, while an item is still running, to long after the job has stopped.
            heapq.heappush(agenda, (at + chance.choice((0, 0.05, 0.3, 0.6, 2)), i, 'resume'))
            continue
        try:
            jobs[i].append(manager.resume_job(job))
        except ValueError:
            # The job has finished, or has no checkpoint yet. A pause by the older manager shows as cancelled.
            if managers[0].get_job_status(job)['status'] != 'completed':
                heapq.heappush(agenda, (time.monotonic() - begin + 0.1, i, 'resume'))
    return jobs


if __name__ == '__main__':
    print(json.dumps(steer(*(float(word) if '.' in word else int(word) for word in sys.argv[1:]))))
