// Values outside of React that components follow.

import { useSyncExternalStore } from "react";

export class Store<T> {
  #listeners = new Set<() => void>();

  constructor(public value: T) {}

  set(value: T) {
    this.value = value;
    for (const listener of this.#listeners) listener();
  }

  subscribe = (listener: () => void) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };
}

export const useStore = <T>(store: Store<T>) => useSyncExternalStore(store.subscribe, () => store.value);

/** A store that this browser remembers, if it may. */
export function remembered<T extends object>(key: string, defaults: T): Store<T> {
  const store = new Store(defaults);
  try {
    store.set({ ...defaults, ...JSON.parse(localStorage.getItem(key) ?? "{}") });
    store.subscribe(() => localStorage.setItem(key, JSON.stringify(store.value)));
  } catch (error) {
    console.warn(error);
  }
  return store;
}

export const preferences = remembered("preferences", {
  language: navigator.language.startsWith("uk") ? "uk" : "en",
  theme: "system",
  zone: "local",
  name: "",
  namespace: "default",
});

export const prefer = (change: Partial<typeof preferences.value>) => preferences.set({ ...preferences.value, ...change });
