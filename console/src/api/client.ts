// Requests to the API, with the types of its OpenAPI document.

import { keepPreviousData, QueryClient, useMutation, useQuery } from "@tanstack/react-query";
import createClient from "openapi-fetch";
import { t } from "../i18n";
import { preferences, Store } from "../ui/store";
import type { components, paths } from "./schema";

export type Schema = components["schemas"];
type Short = { [P in keyof paths as P extends `/api/v1${infer Rest}` ? Rest : never]: paths[P] };

/** Another namespace is another page load, so no data of two namespaces can mix. */
export const namespace = decodeURIComponent(
  /^\/ui\/([^/]+)/.exec(location.pathname)?.[1] ?? encodeURIComponent(preferences.value.namespace),
);
export const homeOf = (name: string) => `/ui/${encodeURIComponent(name)}`;
export const apiPath = `/api/v1/namespaces/${encodeURIComponent(namespace)}`;
export const api = createClient<Short>({ baseUrl: "/api/v1", headers: { "Nova-Namespace": namespace } });
export const needsLogin = new Store(false);

export class Refusal extends Error {
  constructor(readonly problem: Partial<Schema["Problem"]>) {
    super([problem.title, problem.detail].filter(Boolean).join(": "));
  }
}

export const statusOf = (error: unknown) => (error instanceof Refusal ? error.problem.status : undefined);

type Answer<T> = Promise<{ data?: T; error?: unknown; response: Response }>;

export async function ok<T>(request: Answer<T>): Promise<T> {
  const { data, error, response } = await request.catch(() => Promise.reject(new Error(t("The server does not answer."))));
  if (response.status === 401) needsLogin.set(true);
  if (response.ok) return data as T;
  throw new Refusal({ status: response.status, title: `HTTP ${response.status}`, ...(typeof error === "object" ? error : {}) });
}

export const cache = new QueryClient({
  defaultOptions: { queries: { retry: false, networkMode: "always" }, mutations: { networkMode: "always" } },
});

/** Data that is read again every few seconds while the tab is visible, or with `every: 0` only after actions. */
export function useData<T>(queryKey: unknown[], read: () => Answer<T>, { every = 15_000, enabled = true, keep = false } = {}) {
  return useQuery({
    queryKey,
    queryFn: () => ok(read()),
    refetchInterval: every,
    enabled,
    placeholderData: keep ? keepPreviousData : undefined,
  });
}

export function useAction<T, Argument = void>(mutationFn: (argument: Argument) => Promise<T>) {
  return useMutation({ mutationFn, onSettled: () => void cache.invalidateQueries() });
}

export const byId = (id: string) => ({ params: { path: { id } } });
export const byName = (name: string) => ({ params: { path: { name } } });
export const readSource = (name: string, version?: number) =>
  api.GET("/workflows/{name}/source", { params: { path: { name }, query: { version } } });
export const useSource = (name?: string, version?: number) =>
  useData(["source", name, version], () => readSource(name ?? "", version), { every: 0, enabled: !!name });
export const useWorkflows = () => useData(["workflows"], () => api.GET("/workflows"), { every: 0 });
export const useIdentity = () => useData(["identity"], () => api.GET("/identity"), { every: 0 });
export const usePools = (every?: number) => useData(["pools"], () => api.GET("/pools"), { every });
export const usePauses = () => useData(["pauses"], () => api.GET("/pauses"), { every: 60_000 });
export const useTriggers = (every?: number) => useData(["triggers"], () => api.GET("/triggers"), { every });

/** For idempotency keys. `crypto.randomUUID` is missing on pages without HTTPS. */
export const randomKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
