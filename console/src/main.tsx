import { QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";
import { Router } from "wouter";
import { App } from "./App";
import { cache, homeOf, namespace } from "./api/client";
import { connect } from "./api/socket";
import { loadLanguage } from "./i18n";
import { preferences } from "./ui/store";
import "./ui/style.css";

document.documentElement.dataset.theme = preferences.value.theme;
if (!location.pathname.startsWith("/ui/")) history.replaceState(null, "", homeOf(namespace));
connect();

void loadLanguage().finally(() =>
  createRoot(document.body).render(
    <QueryClientProvider client={cache}>
      <Router base={homeOf(namespace)}>
        <App />
      </Router>
    </QueryClientProvider>,
  ),
);
