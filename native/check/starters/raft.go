// A Raft node. Test it with: go build -o my_raft my_raft.go && raftwerk check -- ./my_raft
//
// The checker starts one process per node and owns the network, the timers and the disk.
// Do not use goroutines, clocks or random numbers. Print debug output to standard error.
// Implement the handlers in the order of their stages, following Figure 2 of the Raft paper.
//
// Messages and their required fields (you may add more):
//
//	request_vote        term, last_log_index, last_log_term
//	request_vote_res    term, vote_granted
//	append_entries      term, prev_log_index, prev_log_term, entries, leader_commit
//	append_entries_res  term, success (add match_index to say what was accepted)
//	write, from C1      msg_id, key, value; respond with write_ok: in_reply_to
//	read, from C1       msg_id, key; respond with read_ok: in_reply_to, value
//
// A log entry is {"term": 1, "command": <the request's body>}. The first entry has index 1.
package main

import (
	"bufio"
	"encoding/json"
	"io"
	"log"
	"os"
)

// Command is a client request.
type Command struct {
	Type  string `json:"type"`
	MsgID int    `json:"msg_id"`
	Key   int    `json:"key"`
	Value int    `json:"value"`
}

type Entry struct {
	Term    int     `json:"term"`
	Command Command `json:"command"`
}

// Saved is the state that survives a restart.
type Saved struct {
	Term     int     `json:"term"`
	VotedFor string  `json:"voted_for"`
	Log      []Entry `json:"log"`
}

// Body has the fields of every input. Those that a message lacks are zero.
type Body struct {
	Command
	NodeID       string   `json:"node_id"`
	NodeIDs      []string `json:"node_ids"`
	Saved        *Saved   `json:"saved"`
	Term         int      `json:"term"`
	LastLogIndex int      `json:"last_log_index"`
	LastLogTerm  int      `json:"last_log_term"`
	VoteGranted  bool     `json:"vote_granted"`
	PrevLogIndex int      `json:"prev_log_index"`
	PrevLogTerm  int      `json:"prev_log_term"`
	Entries      []Entry  `json:"entries"`
	LeaderCommit int      `json:"leader_commit"`
	Success      bool     `json:"success"`
	MatchIndex   int      `json:"match_index"`
}

// Fields is the body of an outgoing message.
type Fields map[string]any

type Node struct {
	id          string
	peers       []string
	role        string // "follower", "candidate" or "leader"
	term        int
	votedFor    string // "" for no vote
	log         []Entry
	commitIndex int
}

// newNode is called for every start and restart. Keep all state in the Node.
func newNode(id string, nodeIDs []string, saved *Saved) *Node {
	n := &Node{id: id, role: "follower"}
	for _, peer := range nodeIDs {
		if peer != id {
			n.peers = append(n.peers, peer)
		}
	}
	// Stage 4: restore from `saved`, the last data passed to save(), unless it is nil.
	return n
}

// Stage 1: become a candidate and send request_vote to every peer.
func (n *Node) onElectionTimeout() {}

// Stage 1: respond with request_vote_res. Reset the timer if you grant the vote.
func (n *Node) onRequestVote(src string, body Body) {}

// Stage 1: count the vote. With a majority, become leader and send heartbeats.
func (n *Node) onRequestVoteRes(src string, body Body) {}

// Stage 1: send append_entries to every peer.
func (n *Node) onHeartbeatTimeout() {}

// Stage 1: follow the leader, reset the timer and respond. Stage 2: update the log.
func (n *Node) onAppendEntries(src string, body Body) {}

// Stage 2: update nextIndex and matchIndex, and commit. Stage 3: retry on rejection.
func (n *Node) onAppendEntriesRes(src string, body Body) {}

// Stage 2: as leader, append an entry. Send write_ok to C1 once it is committed.
func (n *Node) onWrite(command Command) {}

// Stage 2: like a write, but send read_ok with the key's value, or nil.
func (n *Node) onRead(command Command) {}

// handle dispatches an input. Stage 1: first adopt a higher term, if the body has one.
func (n *Node) handle(src string, body Body) {
	switch body.Type {
	case "election_timeout":
		n.onElectionTimeout()
	case "request_vote":
		n.onRequestVote(src, body)
	case "request_vote_res":
		n.onRequestVoteRes(src, body)
	case "heartbeat_timeout":
		n.onHeartbeatTimeout()
	case "append_entries":
		n.onAppendEntries(src, body)
	case "append_entries_res":
		n.onAppendEntriesRes(src, body)
	case "write":
		n.onWrite(body.Command)
	case "read":
		n.onRead(body.Command)
	default:
		log.Fatalf("unknown message type %q", body.Type)
	}
}

var output = bufio.NewWriter(os.Stdout)

// Example: n.send(src, Fields{"type": "request_vote_res", "term": n.term, "vote_granted": false})
func (n *Node) send(dest string, body Fields) {
	if err := json.NewEncoder(output).Encode(Fields{"src": n.id, "dest": dest, "body": body}); err != nil {
		log.Fatal(err)
	}
}

func (n *Node) resetTimer() {
	n.send("check", Fields{"type": "reset_timer"})
}

// Stage 4: call this after changing the term, vote or log, and before sending.
func (n *Node) save(data Saved) {
	n.send("check", Fields{"type": "save", "data": data})
}

func (n *Node) endStep() {
	n.send("check", Fields{
		"type":         "state",
		"role":         n.role,
		"term":         n.term,
		"voted_for":    n.votedFor,
		"log":          n.log,
		"commit_index": n.commitIndex,
	})
	if err := output.Flush(); err != nil {
		log.Fatal(err)
	}
}

func main() {
	var node *Node
	input := json.NewDecoder(os.Stdin)
	for {
		var message struct {
			Src  string `json:"src"`
			Body Body   `json:"body"`
		}
		if err := input.Decode(&message); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if body := message.Body; body.Type == "init" {
			node = newNode(body.NodeID, body.NodeIDs, body.Saved)
		} else {
			node.handle(message.Src, body)
		}
		node.endStep()
	}
}
