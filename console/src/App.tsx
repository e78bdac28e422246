// The frame around all pages.

import { Component, lazy, type ReactNode, Suspense } from "react";
import { Link, Route, Switch, useLocation } from "wouter";
import { api, homeOf, namespace, needsLogin, useData, useIdentity } from "./api/client";
import { connection, isOutdated } from "./api/socket";
import { type Text, t } from "./i18n";
import { Approvals } from "./pages/Approvals";
import { Dashboard } from "./pages/Dashboard";
import { Executions } from "./pages/Executions";
import { Login } from "./pages/Login";
import { Pools } from "./pages/Pools";
import { Settings } from "./pages/Settings";
import { Triggers } from "./pages/Triggers";
import { Workflows } from "./pages/Workflows";
import { Heading, Problem } from "./ui/parts";
import { prefer, useStore } from "./ui/store";

const Builder = lazy(() => import("./builder/Builder"));
const Compare = lazy(() => import("./execution/Compare"));
const Execution = lazy(() => import("./execution/Execution"));
const Workflow = lazy(() => import("./pages/Workflow"));

const PAGES: [string, Text, () => ReactNode][] = [
  ["", "Dashboard", Dashboard],
  ["workflows", "Workflows", Workflows],
  ["executions", "Executions", Executions],
  ["approvals", "Approvals", Approvals],
  ["triggers", "Triggers", Triggers],
  ["pools", "Pools", Pools],
  ["settings", "Settings", Settings],
];

const Reload = () => (
  <button type="button" onClick={() => location.reload()}>
    {t("Reload")}
  </button>
);

class Boundary extends Component<{ children: ReactNode }, { error?: Error }> {
  static getDerivedStateFromError = (error: Error) => ({ error });

  render() {
    if (!this.state?.error) return this.props.children;
    return (
      <>
        <Heading title={t("This page cannot be shown")}>
          <Reload />
        </Heading>
        <Problem error={this.state.error} />
      </>
    );
  }
}

function Namespaces() {
  const names = useData(["namespaces"], () => api.GET("/namespaces"), { every: 0 }).data?.namespaces.map((it) => it.name) ?? [];
  const enter = (name: string) => {
    prefer({ namespace: name });
    location.assign(homeOf(name));
  };
  return (
    <select aria-label={t("Namespace")} value={namespace} onChange={(event) => enter(event.target.value)}>
      {[...new Set([namespace, ...names])].sort().map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}

export function App() {
  const [path] = useLocation();
  const identity = useIdentity();
  const state = useStore(connection);
  const isOld = useStore(isOutdated);
  const isOut = useStore(needsLogin);
  return (
    <>
      <header>
        <a href="#main" className="skip">
          {t("Skip to the content")}
        </a>
        <strong>
          <img src={`${import.meta.env.BASE_URL}icon.svg`} alt="" width={24} height={24} /> NovaFlow
        </strong>
        <nav>
          {PAGES.map(([to, name]) => (
            <Link key={to} href={`/${to}`} aria-current={path.split("/")[1] === to && "page"}>
              {t(name)}
            </Link>
          ))}
        </nav>
        <bdi className="muted">{identity.data?.name}</bdi>
        <Namespaces />
      </header>
      <main id="main">
        {isOut && <Login />}
        {state === "lost" && !isOut && (
          <p role="alert" className="notice warn">
            {t("The connection is lost, so this page may be out of date. What you type is kept, and saved when it is back.")}
          </p>
        )}
        {isOld && (
          <p role="alert" className="notice warn">
            {t("The server has another version of the console.")} <Reload />
          </p>
        )}
        <Boundary key={path}>
          <Suspense>
            <Switch>
              {PAGES.map(([to, , page]) => (
                <Route key={to} path={`/${to}`} component={page} />
              ))}
              <Route path="/workflows/:name">{({ name }) => <Workflow name={name} />}</Route>
              <Route path="/workflows/:name/edit">{({ name }) => <Builder name={name} />}</Route>
              <Route path="/executions/:id">{({ id }) => <Execution id={id} />}</Route>
              <Route path="/executions/:left/compare/:right">{({ left, right }) => <Compare left={left} right={right} />}</Route>
              <Route>
                <Heading title={t("There is no such page")} />
              </Route>
            </Switch>
          </Suspense>
        </Boundary>
      </main>
    </>
  );
}
