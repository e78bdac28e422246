export { Client, type Event, type Execution, ExecutionError } from "./client.js";
export { ApiError } from "./http.js";
export { type Task, TaskError, Worker } from "./worker.js";
