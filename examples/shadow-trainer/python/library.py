"""The API's video library. Only Python knows its tables, so the TypeScript task calls save_video as a step."""

import sqlite3
from contextlib import closing
from pathlib import Path

from celery_app import celery_app


def open_library(folder):
    db = sqlite3.connect(Path(folder, "library.db"), isolation_level=None)
    db.execute("CREATE TABLE IF NOT EXISTS videos (id INTEGER PRIMARY KEY, path TEXT UNIQUE, distance REAL)")
    return closing(db)


@celery_app.task(name="tasks.library.save_video", acks_late=True)
def save_video(path, distance):
    """Returns the video's id. A second run after a crash finds the same row."""
    with open_library(Path(path).parent) as db:
        db.execute("INSERT OR IGNORE INTO videos (path, distance) VALUES (?, ?)", (path, distance))
        return db.execute("SELECT id FROM videos WHERE path = ?", (path,)).fetchone()[0]
