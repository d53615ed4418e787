"""A web service without a database or a login: `./web_service.py [PORT]`. A pool has its jobs."""

import os
import sys

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

import nonsuch
from nonsuch import AnswerExpired, PoolError, PoolRefused, UnknownJob

STATUS = {AnswerExpired: 410, UnknownJob: 404, PoolRefused: 409, PoolError: 503, ValueError: 400}


def one_job(request: Request) -> JSONResponse:
    """PUT submits a job, GET shows it, and DELETE cancels it. Each is safe to repeat."""
    name, query = request.path_params["name"], request.query_params
    try:
        if request.method != "PUT":
            job = client.job(name)
        elif "text" in query and query.get("zeros", "").isdecimal():
            job = client.submit(query["text"], zeros=int(query["zeros"]), job=name)
        else:
            raise ValueError("a job needs a text and a number: add ?text=hello&zeros=6")
    except nonsuch.JobCancelled:
        return JSONResponse({"job": name, "state": "cancelled"})
    if request.method == "DELETE":
        job.cancel()
    state, now = job.state, job.progress
    nonce = str(now.best.nonce) if state == "finished" and now.best else None  # As text: 64 bits.
    work = {"hashes": now.hashes, "expected": now.expected}
    return JSONResponse({"job": name, "state": state, "nonce": nonce, **work})


def all_jobs(_request: Request) -> JSONResponse:
    """The state of each job of this service, also of those that have ended."""
    return JSONResponse({row.job: row.state for row in client.own_jobs()})


def refuse(_request: Request, error: Exception) -> JSONResponse:
    """Each error of the client is a `ValueError`."""
    status = next(status for kind, status in STATUS.items() if isinstance(error, kind))
    return JSONResponse({"error": str(error)}, status)


if not (user := os.environ.get("NONSUCH_USER")):
    sys.exit("NONSUCH_USER is not set: set it to a random text, and keep that for each start")
pool = os.environ.get("NONSUCH_POOL", "127.0.0.1:7270")
methods = ["PUT", "GET", "DELETE"]
routes = [Route("/jobs", all_jobs), Route("/jobs/{name}", one_job, methods=methods)]
app = Starlette(routes=routes, exception_handlers={ValueError: refuse})
with nonsuch.Client(pool, user=user, timeout=10) as client:
    uvicorn.run(app, host="127.0.0.1", port=int(sys.argv[1]) if sys.argv[1:] else 8000)
