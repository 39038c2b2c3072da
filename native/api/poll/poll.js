// A poll as keys:
//
//   poll/ID/question      {"text": ..., "answers": [...]}
//   poll/ID/votes/VOTER   the number of an answer
//
// Students share the user poll-ID, whose password is in the link. Its role may read this poll and write
// its votes. A voter has one key, so it counts once; its session keeps a delayed vote from replacing a
// later one. Nothing stops a student from inventing voters, or from changing the votes of others.

import { Client } from "./client.js";

// 32 characters that are not mistaken for each other when they are typed from a wall.
const LETTERS = "23456789abcdefghijkmnpqrstuvwxyz";

/** A random word of this length, with five bits in each character. */
export function randomWord(length) {
  const letter = (byte) => LETTERS[byte % LETTERS.length];
  return Array.from(crypto.getRandomValues(new Uint8Array(length)), letter).join("");
}

export class Poll {
  /** `code` is ID.PASSWORD, as in the link. */
  constructor(code = `${randomWord(5)}.${randomWord(8)}`) {
    const [id, password = ""] = code.split(".");
    this.code = code;
    this.login = { user: `poll-${id}`, password };
    this.prefix = `poll/${id}/`;
    this.question = `${this.prefix}question`;
    this.votes = `${this.prefix}votes/`;
    this.student = new Client(this.login);
  }

  /** Makes the user and the role of the students. */
  open(lecturer) {
    const { user, user: role, password } = this.login;
    return changeAccess(lecturer, [
      { do: "add_role", role },
      { do: "permit", role, right: "read", key: this.prefix, prefix: true },
      { do: "permit", role, right: "write", key: this.votes, prefix: true },
      { do: "add_user", user, password },
      { do: "grant", user, role },
    ]);
  }

  /** Replaces the question and its votes at one revision. */
  ask(lecturer, text, answers) {
    return lecturer.transact({
      then: [
        { do: "put", key: this.question, value: JSON.stringify({ text, answers }) },
        { do: "delete_prefix", prefix: this.votes },
      ],
    });
  }

  /** Removes all that the poll has made. */
  async close(lecturer) {
    const { user, user: role } = this.login;
    await lecturer.transact({ then: [{ do: "delete_prefix", prefix: this.prefix }] });
    await changeAccess(lecturer, [
      { do: "delete_user", user },
      { do: "delete_role", role },
    ]);
  }

  /** Votes, unless the question of this revision was replaced meanwhile. */
  async vote(voter, revision, answer) {
    try {
      await this.student.transact({
        if: [{ key: this.question, mod_revision: revision }],
        then: [{ do: "put", key: this.votes + voter, value: String(answer) }],
      });
    } catch (error) {
      if (error.kind !== "unknown_session") throw error;
      await this.vote(voter, revision, answer);
    }
  }

  /** Calls `show` with the question and its counts whenever they change; with null if there is none. */
  async follow(voter, show, showNode, options) {
    await this.student.discover();
    await this.student.mirror(this.prefix, (items) => show(this.#count(items, voter)), showNode, options);
  }

  #count(items, voter) {
    const question = items.get(this.question);
    if (!question) return null;
    const { text, answers } = JSON.parse(question.value);
    const votes = [...items.values()].filter(({ key }) => key.startsWith(this.votes));
    const counts = answers.map((_, at) => votes.filter(({ value }) => value === String(at)).length);
    const own = Number(items.get(this.votes + voter)?.value ?? -1);
    return { revision: question.mod_revision, text, answers, counts, own };
  }
}

async function changeAccess(lecturer, changes) {
  for (const change of changes) {
    await lecturer.ask("/v1/access", change).catch((error) => {
      // An earlier attempt has made this change.
      if (error.kind !== "not_possible") throw error;
    });
  }
}
