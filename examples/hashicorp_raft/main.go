// A store of registers on hashicorp/raft. Each request and each answer is a line of JSON.
// hashicorp_raft.py says how to build it, and events.go records its steps.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

// version is that of hashicorp/raft. The linker sets it, since the library does not know its own.
var version = "unknown"

type request struct {
	Op, Key, Node   string
	Value, Expected any
}

type answer map[string]any

// store is the state machine. Digest covers every command up to Index.
type store struct {
	mutex  sync.Mutex
	Values map[string]any
	Index  uint64
	Digest uint32
}

// Apply returns the value that the register had before.
func (s *store) Apply(entry *raft.Log) any {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	var command request
	check(json.Unmarshal(entry.Data, &command))
	s.Index, s.Digest = entry.Index, crc32.Update(s.Digest, crc32.IEEETable, entry.Data)
	old := s.Values[command.Key]
	if command.Op == "write" || command.Op == "cas" && old == command.Expected {
		s.Values[command.Key] = command.Value
	}
	return old
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(s)
	return snapshot(data), err
}

func (s *store) Restore(source io.ReadCloser) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.Values = nil // Decode would add to the old map.
	return json.NewDecoder(source).Decode(s)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}

// peers has the addresses at which this node reaches the others; each node has its own.
type peers map[raft.ServerID]raft.ServerAddress

func (p peers) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) { return p[id], nil }

// queuedHeartbeats leaves heartbeats to the main loop, which avoids the library's issue 695.
type queuedHeartbeats struct{ raft.Transport }

func (queuedHeartbeats) SetHeartbeatHandler(func(raft.RPC)) {}

func handle(node *raft.Raft, log raft.LogStore, state *store, command request) answer {
	switch command.Op {
	case "status":
		return status(node, log, state)
	case "read":
		return read(node, log, state, command.Key)
	case "transfer":
		id := raft.ServerID(command.Node)
		return failure(node.LeadershipTransferToServer(id, raft.ServerAddress(id)).Error())
	}
	future := node.Apply(must(json.Marshal(command)), 0)
	if err := future.Error(); err != nil {
		return failure(err)
	}
	return answer{"value": future.Response()}
}

// barrier has a term in which this node has led, and has applied all entries of earlier terms.
var barrier struct {
	sync.Mutex
	term string
}

// awaitBarrier appends one entry in each term.  If every waiting read appended its own, the final
// reads of a run would act as writes, and could free a follower that is stuck.
func awaitBarrier(node *raft.Raft, term string) error {
	barrier.Lock()
	defer barrier.Unlock()
	if barrier.term == term {
		return nil
	}
	if err := node.Barrier(0).Error(); err != nil {
		return err
	}
	barrier.term = term
	return nil
}

// read answers without a log entry, once a majority has confirmed that this node still leads.
func read(node *raft.Raft, log raft.LogStore, state *store, key string) answer {
	term := node.Stats()["term"]
	if err := awaitBarrier(node, term); err != nil {
		return failure(err)
	}
	if node.VerifyLeader().Error() != nil || node.Stats()["term"] != term {
		return failure(raft.ErrNotLeader)
	}
	state.mutex.Lock()
	defer state.mutex.Unlock()
	applied := appliedIndex(log, state, node.LastIndex())
	trace("read_served", event{"index": applied, "leader_term": json.Number(term)})
	return answer{"value": state.Values[key]}
}

// appliedIndex also counts, up to limit, the entries without a command, which the store never gets.
func appliedIndex(log raft.LogStore, state *store, limit uint64) uint64 {
	var next raft.Log
	applied := state.Index
	for applied < limit && (log.GetLog(applied+1, &next) != nil || next.Type != raft.LogCommand) {
		applied++
	}
	return applied
}

func failure(err error) answer {
	switch err {
	case nil:
		return answer{}
	case raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress:
		return answer{"refused": err.Error()}
	}
	return answer{"error": err.Error()}
}

func status(node *raft.Raft, log raft.LogStore, state *store) answer {
	stats, role := node.Stats(), node.State()
	if node.Stats()["term"] != stats["term"] {
		return answer{"refused": "the term has changed meanwhile"}
	}
	state.mutex.Lock()
	defer state.mutex.Unlock()
	commit := must(strconv.ParseUint(stats["commit_index"], 10, 64))
	return answer{
		"term":          json.Number(stats["term"]),
		"role":          role.String(),
		"commit_index":  commit,
		"applied_index": appliedIndex(log, state, commit),
		"digest":        state.Digest,
	}
}

func serve(node *raft.Raft, log raft.LogStore, state *store, connection net.Conn) {
	defer connection.Close()
	requests, answers := json.NewDecoder(connection), json.NewEncoder(connection)
	for {
		var command request
		if requests.Decode(&command) != nil || answers.Encode(handle(node, log, state, command)) != nil {
			return
		}
	}
}

func main() {
	config := raft.DefaultConfig()
	name := flag.String("name", "", "this node's name; the arguments are NAME=ADDRESS of all nodes")
	clientAddress := flag.String("client", "", "where to listen for clients")
	peerAddress := flag.String("peer", "", "where to listen for other nodes")
	timeout := flag.Duration("election", time.Second, "the election time-out")
	entries := flag.Uint64("snapshot", 8192, "the entries between snapshots, and kept after one")
	fast := flag.Bool("fast", true, "whether heartbeats bypass the main loop, as they do by default")
	wantsVersion := flag.Bool("version", false, "print the version of hashicorp/raft, and exit")
	flag.Parse()
	if *wantsVersion {
		fmt.Println(version)
		return
	}
	config.LocalID, config.LogLevel = raft.ServerID(*name), "info"
	config.HeartbeatTimeout, config.ElectionTimeout = *timeout, *timeout
	config.LeaderLeaseTimeout, config.SnapshotInterval = *timeout, *timeout
	config.SnapshotThreshold, config.TrailingLogs = *entries, *entries

	addresses := peers{}
	var names []string
	var members raft.Configuration
	for _, argument := range flag.Args() {
		member, address, _ := strings.Cut(argument, "=")
		id := raft.ServerID(member)
		names, addresses[id] = append(names, member), raft.ServerAddress(address)
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	var transport raft.Transport = must(raft.NewTCPTransportWithConfig(*peerAddress, nil, &raft.NetworkTransportConfig{
		ServerAddressProvider: addresses, MaxPool: 3, Timeout: 10 * *timeout,
	}))
	if !*fast {
		transport = queuedHeartbeats{transport}
	}

	snapshots := must(raft.NewFileSnapshotStore(".", 2, os.Stderr))
	disk := tracedDisk{must(raftboltdb.NewBoltStore("raft.db")), snapshots}
	disk.traceBoot(names)
	if !must(raft.HasExistingState(disk, disk, snapshots)) {
		check(raft.BootstrapCluster(config, disk, disk, snapshots, transport, members))
	}
	state := &store{Values: map[string]any{}}
	node := must(raft.NewRaft(config, tracedStore{state}, disk, disk, snapshots, tracedTransport{transport}))
	node.RegisterObserver(raft.NewObserver(nil, false, traceRole))

	listener := must(net.Listen("tcp", *clientAddress))
	for {
		go serve(node, disk, state, must(listener.Accept()))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
