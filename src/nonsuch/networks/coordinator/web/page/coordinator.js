// @ts-check
/** A coordinator: the large picture; below it the rounds (a header is sent, answers come) and the statistics. */

import { html, panel, put, say, statistics, svg, sync, table, tableLine } from "nonsuch/dom.js";
import { byName, count, median, percent, plural, seconds, shortId, speed } from "nonsuch/format.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { program } from "nonsuch/program.js";
import { linear, ticks } from "nonsuch/scale.js";
import { bars, figures, plot } from "nonsuch/draw/plot.js";
import { node } from "nonsuch/draw/words.js";
import { isSolved, roundPicture } from "./round.js";

const MARGIN = { top: 10, right: 12, bottom: 24, left: 58 };
const HEIGHT = 170;
const SHOWN = 60;
const LISTED = 40;

const ROUND = [
  "#Height",
  "Started",
  "Parent",
  "#Agents",
  "#Answers received",
  "#Stale",
  "#Refused",
  "Winner",
  "#Took",
  "#Nonce",
  "Hash",
];
const AGENT = ["Agent", "Address", "#Answers", "#Accepted", "#Stale", "#Refused"];

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {import("nonsuch/views.js").Part} */
export function coordinator(page, root) {
  const { store } = page;
  const picture = roundPicture(page);
  const summary = figures(["Time per round", "Answers", "Stale", "Hash rate"]);
  const times = roundTimes(page);
  const rounds = roundTable(page);
  const agents = agentTable(page);
  const chart = panel("Time to an answer", times.root);
  page.hero.append(picture.root);
  root.append(rounds.root, statistics(summary.root, chart, agents.root));
  return paced(page.ask, READABLE_SECONDS, (changes) => {
    if (changes.any("rounds", "round_totals", "agents", "nodes")) {
      picture.show(sorted(store));
      summarise(store, summary);
    }
    chart.hidden = !store.totals("round").solved;
    times.draw(changes);
    rounds.draw(changes);
    agents.draw(changes);
  });
}

/** @param {import("nonsuch/store.js").Store} store */
const sorted = (store) =>
  [...store.table("rounds").values()].sort((left, right) => left.height - right.height);

/** @param {Row} round */
const took = (round) => (round.solved == null ? null : round.solved - round.at);

/** @param {import("nonsuch/store.js").Store} store @param {import("nonsuch/draw/plot.js").Figures} tiles */
function summarise(store, tiles) {
  const rounds = sorted(store);
  const solved = rounds.map(took).filter((one) => one != null);
  const { solved: all = 0, answers = 0, stale = 0, refused = 0 } = store.totals("round");
  tiles.set(
    "Time per round",
    seconds(median(solved)),
    solved.length < all ? `median of the last ${solved.length}` : solved.length ? "median" : "",
  );
  tiles.set("Answers", count(answers), `${count(all)} accepted, ${count(refused)} refused`);
  tiles.set(
    "Stale",
    answers ? percent(stale / answers) : "–",
    `${count(stale)} came too late`,
  );
  const agents = [...store.table("nodes").values()].filter((row) => row.role === "agent");
  tiles.set("Hash rate", speed(...agents) || "–", "all agents");
}

/** A bar a round, in its winner's colour. @param {import("nonsuch/views.js").Page} page */
function roundTimes(page) {
  const chart = plot(page, { height: HEIGHT, margin: MARGIN });
  const group = svg("g");
  chart.inner.append(group);

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("rounds") && !chart.resized()) return;
    const rounds = sorted(page.store)
      .filter((round) => took(round) != null)
      .slice(-SHOWN);
    const top =
      Math.max(0.001, ...rounds.map((round) => /** @type {number} */ (took(round)))) * 1.05;
    const x = linear([0, SHOWN], [MARGIN.left + 4, chart.width - MARGIN.right]);
    const y = linear([0, top], [HEIGHT - MARGIN.bottom, MARGIN.top]);
    const width = Math.max(2, x(1) - x(0) - 2);
    const list = rounds.map((round, index) => ({ round, index: index + SHOWN - rounds.length }));
    bars(
      group,
      HEIGHT - MARGIN.bottom,
      width,
      list.map(({ round, index }) => ({
        key: String(round.height),
        hue: page.colours.of(round.winner),
        left: x(index),
        top: y(/** @type {number} */ (took(round))),
      })),
    );
    chart.left(ticks(0, top, 4), y, seconds);
    const step = Math.max(2, Math.round((50 * SHOWN) / chart.width));
    const marked = list
      .filter((_, index) => (list.length - 1 - index) % step === 0)
      .map(({ index }) => index);
    chart.bottom(
      marked,
      (index) => x(index) + width / 2,
      (index) => String(rounds[index - SHOWN + rounds.length]?.height ?? ""),
    );
    chart.describe(
      `Times of the last ${plural(rounds.length, "round")}, the longest ${seconds(top / 1.05)}, in the colours of the agents that won them.`,
    );
  }

  return { root: chart.root, draw };
}

/** @param {import("nonsuch/views.js").Page} page */
function roundTable({ store, colours }) {
  const { box, body } = table("Rounds, the newest first", ROUND);
  const root = panel("Rounds", box);
  root.classList.add("rounds");

  /** @param {HTMLTableRowElement} line @param {Row} round */
  function update(line, round) {
    const isStored = round.hash && !round.winner; // The journal has only the block.
    const winner = round.winner || (isStored ? "–" : "waiting");
    const texts = [
      round.height,
      moment(round.at, store.about),
      shortId(round.header),
      ...[round.sent, round.answers, round.stale, round.refused].map((number) => (isStored ? "–" : number)),
      null,
      seconds(took(round)),
      round.nonce == null ? "–" : count(round.nonce),
      shortId(round.hash),
    ];
    texts.forEach((text, index) => {
      const cell = line.cells[index];
      if (text !== null) say(cell, String(text ?? "–"));
      else if (cell.textContent !== winner) cell.replaceChildren(round.winner ? node(colours, winner) : winner);
    });
    put(line, { class: isSolved(round) ? null : "open" });
    put(line.cells[6], { class: round.refused ? "number wrong" : "number" });
  }

  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (changes.any("rounds"))
        sync(
          body,
          sorted(store).slice(-LISTED).reverse(),
          (round) => String(round.height),
          () => tableLine(ROUND),
          update,
        );
    },
  };
}

/** @param {import("nonsuch/views.js").Page} page */
function agentTable({ store, colours }) {
  const { box, body } = table("Agents", AGENT);
  const note = html("p", { class: "quiet caption" });
  const root = panel("Agents", box, note);
  const heading = /** @type {Element} */ (box.querySelectorAll("th")[1]);
  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("agents", "nodes")) return;
      const rows = [...store.table("agents")].sort(([left], [right]) => byName(left, right));
      // The address is shown only if it is not the name.
      const hidden = rows.every(([name, agent]) => agent.address === name);
      put(heading, { hidden });
      sync(
        body,
        rows,
        ([name]) => name,
        ([name]) => tableLine(AGENT, node(colours, name)),
        (line, [name, agent]) => {
          put(line.children[1], { hidden });
          put(line.children[0].children[0].children[0], { class: `swatch ${colours.of(name)}` });
          const texts = [
            agent.address ?? "–",
            count(agent.answers),
            count(agent.accepted),
            count(agent.stale),
            count(agent.errors),
          ];
          texts.forEach((text, index) => say(line.children[index + 1], text));
          put(line.children[5], { class: agent.errors ? "number wrong" : "number" });
        },
      );
      say(note, rows.length ? "" : `No agent is connected. The command \`${program} agent\` starts one.`);
    },
  };
}
