// Record a node's events for Hearsay, by wrapping the interfaces that hashicorp/raft is given.
// The library is unchanged. docs/invariants.md explains each event.
package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
	"golang.org/x/sys/unix"
)

type event map[string]any

// Without the variable, traceFile is nil, and nothing is recorded.
var traceFile, _ = os.OpenFile(os.Getenv("HEARSAY_TRACE"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)

func trace(kind string, fields event) {
	if traceFile != nil {
		var now unix.Timespec
		check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
		fields["type"], fields["at"] = kind, now.Nano()
		must(traceFile.Write(append(must(json.Marshal(fields)), '\n')))
	}
}

func describe(entry *raft.Log) event {
	return event{"index": entry.Index, "term": entry.Term, "digest": crc32.ChecksumIEEE(entry.Data)}
}

// current follows the stored term. Several goroutines change that, so an event that names the
// current term is written under this lock, or else the term could seem to go back.
var current struct {
	sync.Mutex
	term, voteTerm     uint64
	commit, commitTerm uint64 // The commit index that the node last sent as leader of that term.
	candidacy          event
}

// ---- the state machine

type tracedStore struct{ *store }

func (s tracedStore) Apply(entry *raft.Log) any {
	result, fields := s.store.Apply(entry), describe(entry)
	fields["result_digest"] = fmt.Sprint(s.Digest, " ", result)
	trace("applied", fields)
	return result
}

// ---- the log, the term and the vote

type tracedDisk struct {
	*raftboltdb.BoltStore
	snapshots raft.SnapshotStore
}

func (d tracedDisk) traceBoot(members []string) {
	current.term, _ = d.GetUint64([]byte("CurrentTerm"))
	var vote []byte
	if term, _ := d.GetUint64([]byte("LastVoteTerm")); term == current.term {
		vote, _ = d.Get([]byte("LastVoteCand"))
	}
	snapshot := d.newestSnapshot()
	last := raft.Log{Index: snapshot.Index, Term: snapshot.Term}
	if index := must(d.LastIndex()); index > 0 && index >= snapshot.Index {
		check(d.GetLog(index, &last))
	}
	trace("booted", event{
		"term": current.term, "vote": string(vote), "members": members,
		"last_index": last.Index, "last_term": last.Term, "snapshot_index": snapshot.Index,
	})
}

func (d tracedDisk) newestSnapshot() raft.SnapshotMeta {
	if all := must(d.snapshots.List()); len(all) > 0 {
		return *all[0]
	}
	return raft.SnapshotMeta{}
}

func (d tracedDisk) SetUint64(key []byte, value uint64) error {
	current.Lock()
	defer current.Unlock()
	err := d.BoltStore.SetUint64(key, value)
	if err == nil && string(key) == "CurrentTerm" {
		current.term = value
		trace("persisted", event{"term": value})
	} else if err == nil && string(key) == "LastVoteTerm" {
		current.voteTerm = value
	}
	return err
}

func (d tracedDisk) Set(key, value []byte) error {
	current.Lock()
	defer current.Unlock()
	err := d.BoltStore.Set(key, value)
	if err == nil && string(key) == "LastVoteCand" && current.voteTerm == current.term {
		trace("persisted", event{"term": current.term, "vote": string(value)})
	}
	return err
}

func (d tracedDisk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d tracedDisk) StoreLogs(entries []*raft.Log) error {
	if err := d.BoltStore.StoreLogs(entries); err != nil || len(entries) == 0 {
		return err
	}
	for _, entry := range entries {
		trace("appended", describe(entry))
	}
	last := entries[len(entries)-1]
	trace("persisted", event{"last_index": last.Index, "last_term": last.Term})
	return nil
}

func (d tracedDisk) DeleteRange(first, last uint64) error {
	from := d.newestSnapshot().Index + 1 // Dropping what a snapshot covers is no truncation.
	if first > from {
		from = first
	}
	if from <= last {
		trace("truncated", event{"from_index": from})
	}
	err := d.BoltStore.DeleteRange(first, last)
	if end := new(raft.Log); from <= last && d.GetLog(must(d.LastIndex()), end) == nil && err == nil {
		trace("persisted", event{"last_index": end.Index, "last_term": end.Term})
	}
	for index := from; index <= last; index++ { // After an error, the entries may still be there.
		if entry := new(raft.Log); d.GetLog(index, entry) == nil {
			trace("appended", describe(entry))
		}
	}
	return err
}

// ---- roles

// traceRole is the filter of an observer, because the library calls a filter before it goes on.
func traceRole(observation *raft.Observation) bool {
	if role, ok := observation.Data.(raft.RaftState); ok {
		current.Lock()
		defer current.Unlock()
		if role == raft.Leader && current.candidacy["term"] == current.term {
			trace("voted", current.candidacy)
		}
		trace("role_changed", event{"role": role.String(), "term": current.term})
	}
	return false
}

// ---- messages

type tracedTransport struct{ raft.Transport }

// EncodePeer makes messages and stored votes use the names of the nodes.
func (tracedTransport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// Consumer hands requests to the library, and records each answer before it is sent.
func (t tracedTransport) Consumer() <-chan raft.RPC {
	requests := make(chan raft.RPC)
	go func() {
		for rpc := range t.Transport.Consumer() {
			answers := make(chan raft.RPCResponse, 1)
			requests <- raft.RPC{Command: rpc.Command, Reader: rpc.Reader, RespChan: answers}
			answer := <-answers
			if answer.Error == nil {
				traceAnswer(rpc.Command, answer.Response)
			}
			rpc.RespChan <- answer
		}
	}()
	return requests
}

func traceAnswer(request, answer any) {
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		if answer.(*raft.RequestVoteResponse).Granted {
			current.Lock()
			defer current.Unlock()
			if r.Term == current.term {
				trace("voted", describeVote(r))
			}
			trace("vote_told", event{"term": r.Term, "candidate": string(r.Candidate)})
		}
	case *raft.AppendEntriesRequest:
		if answer.(*raft.AppendEntriesResponse).Success && !isHeartbeat(r) {
			index, term := r.PrevLogEntry, r.PrevLogTerm
			if count := len(r.Entries); count > 0 {
				index, term = r.Entries[count-1].Index, r.Entries[count-1].Term
			}
			trace("position_told", event{"term": r.Term, "last_index": index, "last_term": term})
		}
	case *raft.InstallSnapshotRequest:
		if answer.(*raft.InstallSnapshotResponse).Success {
			trace("snapshot_installed", event{"index": r.LastLogIndex, "term": r.LastLogTerm})
		}
	}
}

func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && len(r.Entries) == 0
}

func describeVote(r *raft.RequestVoteRequest) event {
	return event{
		"term": r.Term, "candidate": string(r.Candidate),
		"last_index": r.LastLogIndex, "last_term": r.LastLogTerm,
	}
}

// RequestVote only notes the request, because the node may still fail to vote for itself.
func (t tracedTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, r *raft.RequestVoteRequest, answer *raft.RequestVoteResponse) error {
	current.Lock()
	current.candidacy = describeVote(r)
	current.Unlock()
	return t.Transport.RequestVote(id, to, r, answer)
}

func (t tracedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	traceCommit(r)
	return t.Transport.AppendEntries(id, to, r, answer)
}

func (t tracedTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	pipeline, err := t.Transport.AppendEntriesPipeline(id, to)
	return tracedPipeline{pipeline}, err
}

type tracedPipeline struct{ raft.AppendPipeline }

func (p tracedPipeline) AppendEntries(r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	traceCommit(r)
	return p.AppendPipeline.AppendEntries(r, answer)
}

// traceCommit sees a leader's commits in its requests. The first one of a term carries a commit
// index from before the election, for which this leader has counted no replicas.
func traceCommit(r *raft.AppendEntriesRequest) {
	if isHeartbeat(r) {
		return
	}
	current.Lock()
	defer current.Unlock()
	if r.Term == current.term && r.Term != current.commitTerm {
		current.commit, current.commitTerm = r.LeaderCommitIndex, r.Term
	} else if r.Term == current.term && r.LeaderCommitIndex > current.commit {
		current.commit = r.LeaderCommitIndex
		trace("committed", event{"index": current.commit, "leader_term": r.Term})
	}
}
