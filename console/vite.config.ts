import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import react from "@vitejs/plugin-react";
import { defineConfig, type Plugin } from "vite";

const SITE = "dist/site";
const server = { target: process.env.NOVA_URL ?? "http://127.0.0.1:7700", ws: true };

/** The API server sends the files as they are here. */
const compress: Plugin = {
  name: "compress",
  writeBundle() {
    for (const file of readdirSync(SITE).map((name) => `${SITE}/${name}`)) {
      writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
      rmSync(file);
    }
  },
};

export default defineConfig(({ command }) => ({
  base: command === "build" ? "/assets/" : "/",
  plugins: [react(), compress],
  build: {
    outDir: SITE,
    assetsDir: "",
    chunkSizeWarningLimit: 1000,
    rolldownOptions: { checks: { moduleLevelDirective: false, pluginTimings: false } },
    license: { fileName: "licenses.txt" },
  },
  server: { proxy: { "/api": server, "/auth": server } },
  test: { fileParallelism: false, testTimeout: 180_000, hookTimeout: 90_000, expect: { poll: { timeout: 30_000 } } },
}));
