package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
)

const (
	// An election begins after electionTicks to twice as many without a leader, unless the pacer has slowed Raft down.
	electionTicks = 5
	// maxAppendBytes limits an append message, unless it has one entry.
	maxAppendBytes = 1 << 20
	// maxInflightBytes and maxInflightAppends limit what a follower has not acknowledged.
	maxInflightBytes   = 16 << 20
	maxInflightAppends = 64
	// maxUncommittedBytes is a safety limit. The number of batches in flight keeps a leader far below it.
	maxUncommittedBytes = 512 << 20
	// maxInboxBytes is the size of the waiting messages at which further ones are dropped.
	maxInboxBytes = 64 << 20

	defaultTailBytes = 64 << 20
	defaultCopyBytes = 1 << 20
)

// Config configures a Member.
type Config struct {
	Shard shard.Options
	// Broker is the name of this broker.
	Broker string
	// Send passes a message to the Member of another broker. It owns data, may lose or reorder it, and must not block. It is called
	// by the loop and by the worker.
	Send func(broker string, data []byte)
	// Copied is set if the directory may be an older copy of itself. The member then rejoins under a new ID.
	Copied bool
	// AnnounceCommits tells the followers of each commit at once instead of within a tick, at the cost of more messages.
	AnnounceCommits bool
	// TailBytes limits the applied entries that a leader keeps in memory for slow followers. The default is 64 MiB.
	TailBytes int
	// CopyBytes is the size of the responses to a catch-up or a repair. The default is 1 MiB.
	CopyBytes int
}

// Placement says where a shard belongs.
type Placement struct {
	// Brokers are those that should have a member.
	Brokers []string
	// Region has all brokers that may have one. To leave a broker out is to declare its disk lost for good, so it must never omit a
	// broker merely because it is outdated.
	Region []string
}

// Status describes a Member.
type Status struct {
	shard.Identity
	// Leader is the broker that leads the shard as far as this member knows, or "".
	Leader  string
	Members []shard.Member
}

// Member is a broker's member of a replicated shard.
type Member struct {
	*shard.Shard
	cfg Config
	log *slog.Logger

	// These belong to the loop.
	node      *raft.RawNode
	storage   *storage
	placement Placement
	// peers has the members of this generation that have sent a message within an election timeout, by ID.
	peers map[uint64]peer
	now   time.Time
	ticks uint64
	pacer pacer
	// quietTicks counts the ticks since the last message of a leader.
	quietTicks int
	// These describe the last heartbeat, or the last response to one.
	heartbeatTerm, heartbeatTick uint64
	// held has, for some followers, an append without entries.
	held []*raftpb.Message
	// ended is the error that has ended the Member.
	ended error
	leader
	prober
	copier

	mu         sync.Mutex
	inbox      []func() error
	inboxBytes int
	closed     bool
	// waitingReads has the reads that the loop has not taken yet, and requests those of other members for the worker.
	waitingReads []func(error)
	requests     []*message

	status    atomic.Pointer[Status]
	followers atomic.Pointer[[]Follower]
	// confirmedAt is a time at which this member was the leader.
	confirmedAt atomic.Pointer[time.Time]
}

// peer describes the last message of another member.
type peer struct {
	broker   string
	tick     uint64
	diskFull bool
}

// Open opens a broker's member of a shard, or creates one that has yet to join.
func Open(cfg Config) (*Member, error) {
	cfg.TailBytes = cmp.Or(cfg.TailBytes, defaultTailBytes)
	cfg.CopyBytes = cmp.Or(cfg.CopyBytes, defaultCopyBytes)
	s, recovered, err := shard.Open(cfg.Shard)
	if err != nil {
		return nil, err
	}
	m := &Member{Shard: s, cfg: cfg, log: cmp.Or(cfg.Shard.Log, slog.New(slog.DiscardHandler)), peers: map[uint64]peer{}}
	switch own := m.member(s.Identity().ID); {
	case recovered.Loss != nil:
		err = m.rejoin(recovered.Loss, intactPrefix(s.Applied(), recovered.Loss.Salvaged))
	case cfg.Copied:
		err = m.rejoin(errors.New("its directory may be an older copy"), recovered.Entries)
	case own != nil && own.Broker != cfg.Broker:
		err = m.rejoin(fmt.Errorf("its directory is from broker %s", own.Broker), recovered.Entries)
	default:
		err = m.start(recovered.Recovered)
	}
	if err != nil {
		_ = s.Close() // the next start repeats the recovery
		return nil, fmt.Errorf("start the member in %s: %w", cfg.Shard.Dir, err)
	}
	return m, nil
}

// intactPrefix returns the salvaged entries that continue the applied one in its term. One leader has written them all, so they are
// a valid log. A later one may follow an entry whose replacement was lost.
func intactPrefix(applied wal.Position, salvaged []*raftpb.Entry) []*raftpb.Entry {
	for i, e := range salvaged {
		if e.GetIndex() != applied.Index+1+uint64(i) || e.GetTerm() != applied.Term {
			return salvaged[:i]
		}
	}
	return salvaged
}

// rejoin gives up the ID of a member that may have forgotten a vote or an entry. It keeps the entries, because a founding may need them.
func (m *Member) rejoin(reason error, entries []*raftpb.Entry) error {
	m.log.Warn("this broker's member of a shard may have lost data, so it rejoins as a new one", "reason", reason)
	m.resign()
	recovered, err := m.Rejoin(entries)
	if err != nil {
		return err
	}
	return m.start(recovered.Recovered)
}

// start creates the Raft node from the applied state and the entries after it.
func (m *Member) start(recovered wal.Recovered) (err error) {
	if m.storage, err = newStorage(m.Shard, recovered); err != nil {
		return err
	}
	m.node, err = raft.NewRawNode(&raft.Config{
		ID: m.Identity().ID, Storage: m.storage, Applied: m.Applied().Index,
		HeartbeatTick: 1, ElectionTick: electionTicks,
		PreVote: true, CheckQuorum: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: maxAppendBytes, MaxInflightMsgs: maxInflightAppends, MaxInflightBytes: maxInflightBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		Logger:                    &raft.DefaultLogger{Logger: slog.NewLogLogger(m.log.Handler(), slog.LevelDebug)},
	})
	if err != nil {
		return err
	}
	m.held = nil
	m.copier = copier{}
	m.prober = prober{}
	m.quietTicks = 0
	if m.member(m.Identity().ID) == nil { // no leader will call
		m.quietTicks = leaderlessTicks
	}
	m.publishStatus()
	return nil
}

// Run runs the member until it fails, or ctx is cancelled.
func (m *Member) Run(ctx context.Context) error { return m.Shard.Run(ctx, m) }

// Close closes the shard. After ErrRemoved and ErrSuperseded, it disposes of the directory.
func (m *Member) Close() error {
	m.mu.Lock()
	wasClosed := m.closed
	m.closed = true
	m.inbox = nil
	m.mu.Unlock()
	if wasClosed {
		return nil
	}
	m.resign()
	m.takeReads()
	err := m.Shard.Close()
	fsys := m.cfg.Shard.Logs.FS
	switch {
	case errors.Is(m.ended, ErrRemoved):
		return shard.Delete(fsys, m.cfg.Shard.Dir)
	case errors.Is(m.ended, ErrSuperseded):
		aside, err := shard.SetAside(fsys, m.cfg.Shard.Dir)
		if err == nil {
			m.log.Error("a shard was founded again from another broker's copy; remove the old directory once its logs are complete again", "directory", aside)
		}
		return err
	}
	return err
}

// post has the loop call f, unless too much is waiting. size is the memory that f keeps.
func (m *Member) post(size int, f func() error) {
	m.mu.Lock()
	if !m.closed && (size == 0 || m.inboxBytes < maxInboxBytes) {
		m.inbox = append(m.inbox, f)
		m.inboxBytes += size
	}
	m.mu.Unlock()
	m.Wake()
}

// Receive takes a message from another broker. It does not block, and does not keep data.
func (m *Member) Receive(broker string, data []byte) {
	msg, err := decode(broker, data)
	if err != nil {
		m.log.Warn("dropped a message of another broker", "broker", broker, "error", err)
		return
	}
	m.post(len(data), func() error { return m.receive(msg) })
}

// Place sets the shard's placement. The leader moves the members accordingly. Until the first call, a shard is not founded, and
// no member is added or removed.
func (m *Member) Place(p Placement) {
	p = Placement{Brokers: slices.Clone(p.Brokers), Region: slices.Clone(p.Region)}
	m.post(0, func() error {
		m.placement = p
		return nil
	})
}

// Status returns the member's recent status.
func (m *Member) Status() Status { return *m.status.Load() }

func (m *Member) publishStatus() {
	m.status.Store(&Status{Identity: m.Identity(), Leader: m.brokerOf(m.node.BasicStatus().Lead), Members: m.Members()})
}

// member returns the member with an ID in the applied configuration, or nil.
func (m *Member) member(id uint64) *shard.Member {
	members := m.Members()
	if i := slices.IndexFunc(members, func(other shard.Member) bool { return other.ID == id }); i >= 0 {
		return &members[i]
	}
	return nil
}

func (m *Member) brokerOf(id uint64) string {
	if member := m.member(id); member != nil {
		return member.Broker
	}
	return m.peers[id].broker // a new member does not know the others yet
}

// frozen reports whether the member has promised to leave its generation. It then takes no part in Raft, so its log is final.
func (m *Member) frozen() bool {
	identity := m.Identity()
	return identity.Promise != identity.Generation
}

// send sends a message as this member.
func (m *Member) send(msg *message) {
	msg.from = m.Identity().ID
	msg.generation = m.Identity().Generation
	msg.diskFull = m.IsDiskFull()
	if msg.broker != "" && msg.broker != m.cfg.Broker { // otherwise it is for an earlier member of this broker
		m.cfg.Send(msg.broker, msg.encode())
	}
}
