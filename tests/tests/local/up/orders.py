"""A Flask app that stores notes in SQLite, and has a queue worker store others."""

import sqlite3
import time
from contextlib import closing

from flask import Flask, request
from redis import Redis
from rq import Queue

app = Flask(__name__)


def query(statement, *values):
    with closing(sqlite3.connect("orders.db", timeout=60)) as database, database:
        database.execute("create table if not exists notes (text)")
        return database.execute(statement, values).fetchall()


def store(text, seconds):
    time.sleep(seconds)
    query("insert into notes values (?)", text)


@app.post("/now")
def now():
    store(request.json["name"], 0.05)
    return "stored"


@app.post("/later")
def later():
    Queue(connection=Redis()).enqueue(store, request.json["name"], 0.2)
    return "queued"


@app.get("/")
def notes():
    return query("select text from notes")
