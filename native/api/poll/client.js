// A client of Raftwerk's HTTP API that outlives any one node. It knows nothing about polls.

// A node answers within 5 seconds, and a watch reports its progress every 3.
const SILENCE_MS = 7000;

// Random, so that a room full of phones does not return at the same moment.
const pause = () => new Promise((wake) => setTimeout(wake, 100 + Math.random() * 400));

async function untilVisible() {
  while (document.hidden) await new Promise((wake) => addEventListener("visibilitychange", wake, { once: true }));
}

/** An answer that another attempt would only repeat. */
export class Refusal extends Error {
  constructor({ kind, detail, range }) {
    super(detail);
    this.kind = kind;
    this.range = range;
  }
}

export class Client {
  #nodes = [location.origin];
  #login;
  #token = "none";
  #cluster;
  #session;
  #lastWrite = Promise.resolve();

  /** `login` is `{user, password}`; it is used only if the cluster asks for it. */
  constructor(login) {
    this.#login = login;
  }

  /** Learns of the other nodes. Behind a proxy or `raftwerk play`, that one finds them. */
  async discover() {
    const urls = (await this.ask("/v1/cluster")).members.map((member) => member.url);
    if (urls.includes(location.origin)) this.#nodes = [...new Set([location.origin, ...urls])];
  }

  /** Sends a request until it is answered, so it may be executed more than once. */
  ask(path, body, headers) {
    return this.#repeat(async (node) => {
      const response = await this.#send(node, path, { body, headers });
      return response.status === 204 ? null : response.json();
    });
  }

  /** The ID of the node that leads the group with this key, which is the node that serves a default read. */
  leaderOf(key) {
    return this.#repeat(async (node) => {
      const response = await this.#send(node, `/v1/kv?prefix=${encodeURIComponent(key)}&limit=1`, {});
      await response.text();
      return Number(response.headers.get("Raftwerk-Node"));
    });
  }

  /** Executes a transaction once, after all earlier ones, however often it is sent. Null: its answer is lost. */
  transact(transaction) {
    const write = () => this.#inSession(transaction);
    return (this.#lastWrite = this.#lastWrite.then(write, write));
  }

  /**
   * Calls `show` with a map of all keys under a prefix whenever they change. Ends only if refused.
   * With `onlyVisible`, a hidden tab gives up its connection, because all tabs share six to a server.
   */
  mirror(prefix, show, showNode, { onlyVisible } = {}) {
    const query = `prefix=${encodeURIComponent(prefix)}`;
    let items, revision;
    return this.#repeat(async (node) => {
      try {
        if (!items) [items, revision] = await this.#list(query);
        if (onlyVisible) await untilVisible();
        for await (const update of this.#watch(node, `${query}&from=${revision + 1}`, onlyVisible)) {
          for (const { did, ...item } of update.changes) {
            if (did === "put") items.set(item.key, item);
            else items.delete(item.key);
          }
          revision = update.revision;
          showNode(node);
          show(items);
        }
      } catch (error) {
        if (error.kind !== "compacted") throw error;
        // The cluster was replaced, or the keys may be in another range, so the session is suspect too.
        items = this.#session = null;
      } finally {
        showNode(null);
      }
      throw new Error("the watch has ended");
    });
  }

  /** A session is valid in one range, so it follows the keys when ranges are split or merged. */
  async #inSession(transaction) {
    for (let range; ; await pause()) {
      let attempts = 0;
      try {
        const session = (this.#session ??= await this.#open(range));
        const headers = { ...session.headers, "Raftwerk-Sequence": ++session.sequence };
        return await this.#repeat(async (node) => {
          attempts++;
          return (await this.#send(node, "/v1/txn", { body: transaction, headers })).json();
        });
      } catch (error) {
        // An attempt was executed before the keys moved, and only its answer is lost.
        if (error.kind === "stale_sequence") return null;
        const hasEnded = error.kind === "unknown_session" || error.kind === "no_such_range";
        if (!hasEnded && error.kind !== "wrong_range") throw error;
        this.#session = null;
        // Only the caller knows whether it may risk a second execution.
        if (hasEnded && attempts > 1) throw new Refusal({ kind: "unknown_session", detail: error.message });
        range = error.range;
      }
    }
  }

  /** Opens a session in a range, or in main. */
  async #open(range) {
    const named = range ? { "Raftwerk-Range": range } : {};
    const { session } = await this.ask("/v1/sessions", {}, named);
    return { headers: { ...named, "Raftwerk-Session": session }, sequence: 0 };
  }

  /** All pages at the revision of the first. */
  async #list(query) {
    const items = new Map();
    for (let rest = ""; ; ) {
      const page = await this.ask(`/v1/kv?${query}&limit=1000${rest}`);
      for (const item of page.items) items.set(item.key, item);
      if (!page.more) return [items, page.revision];
      rest = `&next=${page.next}&revision=${page.revision}`;
    }
  }

  /** Not EventSource, which can neither send a token nor move to another node. */
  async *#watch(node, query, onlyVisible) {
    const stop = new AbortController();
    if (onlyVisible) addEventListener("visibilitychange", () => stop.abort(), { signal: stop.signal });
    const countSilence = () => setTimeout(() => stop.abort(), SILENCE_MS);
    let timer = countSilence();
    try {
      const response = await this.#send(node, `/v1/watch?${query}`, { signal: stop.signal });
      const [known, cluster] = [this.#cluster, response.headers.get("Raftwerk-Cluster")];
      this.#cluster = cluster ?? known;
      if (known && known !== this.#cluster) {
        // Revisions and sessions of the old cluster mean nothing in this one.
        throw new Refusal({ kind: "compacted", detail: "the cluster was replaced" });
      }
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = ""; ; ) {
        const { done, value } = await reader.read();
        if (done) return;
        clearTimeout(timer);
        timer = countSilence();
        const events = (rest + value).split("\n\n");
        rest = events.pop();
        for (const event of events) {
          if (event.startsWith("event: end")) return;
          yield JSON.parse(event.slice(event.indexOf("{")));
        }
      }
    } finally {
      clearTimeout(timer);
      stop.abort();
    }
  }

  /** Tries one node after the other. */
  async #repeat(attempt) {
    for (;;) {
      const node = this.#nodes[0];
      try {
        return await attempt(node);
      } catch (error) {
        if (error instanceof Refusal) throw error;
        console.info(`${node}: ${error}`);
        if (node === this.#nodes[0]) this.#nodes.push(this.#nodes.shift());
        await pause();
      }
    }
  }

  async #send(node, path, request, mayLogIn = this.#login) {
    const response = await fetch(node + path, {
      method: request.body ? "POST" : "GET",
      body: JSON.stringify(request.body),
      headers: { ...request.headers, Authorization: `Bearer ${this.#token}` },
      signal: request.signal ?? AbortSignal.timeout(SILENCE_MS),
    });
    if (response.ok) return response;
    const problem = await response.json();
    if (response.status === 401 && mayLogIn) {
      const granted = await this.#send(node, "/v1/tokens", { body: this.#login }, false);
      this.#token = (await granted.json()).token;
      return this.#send(node, path, request, false);
    }
    const passes = response.status >= 500 || response.status === 408;
    throw passes ? new Error(problem.detail) : new Refusal(problem);
  }
}
