import { parse } from "./parse";

self.onmessage = ({ data }: MessageEvent<string>) => postMessage(parse(data));
