"""Workers and a client for NovaFlow."""

from ._client import Client, ExecutionError
from ._http import ApiError
from ._worker import Task, TaskError, Worker

__all__ = ["ApiError", "Client", "ExecutionError", "Task", "TaskError", "Worker"]
