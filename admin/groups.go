package admin

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// Group is a consumer group with its work on each log.
type Group struct {
	Name string `json:"name"`
	// Topic is the group's topic, or its topics separated by spaces.
	Topic geo.Topic   `json:"topic"`
	Scope group.Scope `json:"scope"`
	// CreatedOn is the stream on which an application created the group. It is empty if an operator manages the group.
	CreatedOn string `json:"created_on,omitempty"`
	// AckWaitSeconds, BackoffSeconds, MaxDeliver and MaxAckPending are the settings of
	// its consumers; MaxDeliver 0 is without limit.
	AckWaitSeconds float64   `json:"ack_wait_seconds"`
	BackoffSeconds []float64 `json:"backoff_seconds,omitempty"`
	MaxDeliver     int       `json:"max_deliver,omitempty"`
	MaxAckPending  int       `json:"max_ack_pending"`
	// Ordered groups have strict order for each key.
	Ordered bool `json:"ordered,omitempty"`
	// Parts are sorted by log, then by region.
	Parts []GroupPart `json:"parts"`
}

// GroupPart is a group's work on one CommitLog: one region's turn where the scope is
// once, or one region's own.
type GroupPart struct {
	// Log is the CommitLog's stream.
	Log string `json:"log"`
	// Region works on it, in a turn of that number.
	Region geo.Region `json:"region"`
	Turn   uint64     `json:"turn"`
	// Floor is the offset up to which everything is done, Above how much is done beyond.
	Floor geo.Offset `json:"floor"`
	Above uint64     `json:"above"`
	// Left is how many entries were not done when Region told last.
	Left uint64 `json:"left"`
	// LeftUnknown is why the real backlog may be larger than Left, or empty.
	LeftUnknown string `json:"left_unknown,omitempty"`
	// Expired is a lower bound on the messages that retention removed before the group acknowledged
	// them, since the last AcceptGroupLossOrder or reset.
	Expired uint64 `json:"expired,omitempty"`
	// Stuck is why the group is blocked or cannot store a dead letter, or empty.
	Stuck string `json:"stuck,omitempty"`
	// Members are the regions whose members worked or waited for work lately.
	Members []geo.Region `json:"members"`
	// Again is how many offsets the node that answers gave out again since it was started,
	// although they were done elsewhere.
	Again uint64 `json:"again,omitempty"`
	// Repeats is how many entries were left out since the group had worked on the same
	// message in the log of another origin.
	Repeats uint64 `json:"repeats,omitempty"`
	// Twice is how many entries were worked on in two regions, since one of them was given up
	// and went on, or could not tell of its last acknowledgements. They are counted when that
	// one has its work back.
	Twice uint64 `json:"twice,omitempty"`
	// WaitsFor is the log that is finished first for the sake of order, as the region that
	// answers knows where it works on this one.
	WaitsFor string `json:"waits_for,omitempty"`
	// Problem says what keeps the group's consumer in the region that answers from being
	// looked after.
	Problem string `json:"problem,omitempty"`
}

// CreateGroupOrder defines a group, or changes the settings of one.
type CreateGroupOrder struct {
	Name  string      `json:"name"`
	Topic geo.Topic   `json:"topic"`
	Scope group.Scope `json:"scope"`
	// New has it begin with what is published from now on, not with what is there.
	New           bool            `json:"new,omitempty"`
	AckWait       time.Duration   `json:"ack_wait"` // in nanoseconds, like Backoff
	Backoff       []time.Duration `json:"backoff,omitempty"`
	MaxDeliver    int             `json:"max_deliver,omitempty"`
	MaxAckPending int             `json:"max_ack_pending"`
	// Ordered has what has one key worked on in its order; MaxAckPending is 1 then.
	Ordered bool `json:"ordered,omitempty"`
	DryRun  bool `json:"dry_run,omitempty"`
}

// DeleteGroupOrder takes a group away, with its positions in all regions.
type DeleteGroupOrder struct {
	Name   string `json:"name"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// ResetGroupOrder has a group go on at another place. Exactly one of Beginning, Now,
// Offset, Time and Like is given.
type ResetGroupOrder struct {
	Name string `json:"name"`
	// Log is the stream of the only CommitLog that is concerned; empty for all.
	Log string `json:"log,omitempty"`
	// Region is the only region that is concerned, where each works on every entry; empty
	// for all.
	Region geo.Region `json:"region,omitempty"`
	// Beginning is the oldest entry that is there, Now what is published from now on.
	Beginning bool `json:"beginning,omitempty"`
	Now       bool `json:"now,omitempty"`
	// Offset is the next entry to work on; it needs a Log.
	Offset geo.Offset `json:"offset,omitempty"`
	// Time has the group go on with the first entry that its origin took then or later.
	Time *time.Time `json:"time,omitempty"`
	// Like is a region whose position the others get.
	Like   geo.Region `json:"like,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// DeadLetter is an entry that a group has given up, as it stands in a log of dead letters.
type DeadLetter struct {
	// Log is that log's stream, e.g. "ORDERS-DLQ@us-east".
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	// From is where the entry stood, e.g. "ORDERS@eu-west/17", Subject what it was
	// published to.
	From    string `json:"from"`
	Subject string `json:"subject"`
	// Region is whose members gave it up, at Time, when it had been delivered Deliveries
	// times.
	Region     geo.Region `json:"region"`
	Time       time.Time  `json:"time"`
	Deliveries int        `json:"deliveries"`
	Size       uint64     `json:"size"`
	// Reason is why a member gave it up at once; empty where its deliveries ran out.
	Reason string `json:"reason,omitempty"`
}

// RepublishDeadOrder publishes the dead letters of a group again that stand in Region's
// own log, under the subjects that they had, and takes them out of it.
type RepublishDeadOrder struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (RepublishDeadOrder) Verb() string { return verbRepublishDead }

// Dry implements Order.
func (o RepublishDeadOrder) Dry() bool { return o.DryRun }

// In implements Order: the region named.
func (o RepublishDeadOrder) In() (geo.Region, error) {
	return o.Region, firstError(badGroup(group.CheckName(o.Name)), checkRegion(o.Region))
}

// The words of the orders about groups.
const (
	verbRepublishDead = "group republish-dead"
	verbResetGroup    = "group reset"
	verbCreateGroup   = "group create"
	verbDeleteGroup   = "group delete"
)

// Verb implements Order.
func (CreateGroupOrder) Verb() string { return verbCreateGroup }

// Verb implements Order.
func (ResetGroupOrder) Verb() string { return verbResetGroup }

// Dry implements Order.
func (o ResetGroupOrder) Dry() bool { return o.DryRun }

// In implements Order: any region can do it.
func (o ResetGroupOrder) In() (geo.Region, error) {
	err := badGroup(group.CheckName(o.Name))
	if err == nil && o.Log != "" {
		_, err = originOf(o.Log)
	}
	switch {
	case err != nil:
	case !exactlyOne(o.Beginning, o.Now, o.Offset > 0, o.Time != nil, o.Like != ""):
		err = fmt.Errorf("%w: say where the group goes on by exactly one of beginning, now, offset, time and like", ErrBadRequest)
	case o.Offset > 0 && o.Log == "":
		err = fmt.Errorf("%w: an offset is one of a log: name that, too", ErrBadRequest)
	}
	return "", err
}

// Verb implements Order.
func (DeleteGroupOrder) Verb() string { return verbDeleteGroup }

// Dry implements Order.
func (o CreateGroupOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o DeleteGroupOrder) Dry() bool { return o.DryRun }

// In implements Order: any region can do it.
func (o CreateGroupOrder) In() (geo.Region, error) { return "", badGroup(o.Definition().Validate()) }

// In implements Order: any region can do it.
func (o DeleteGroupOrder) In() (geo.Region, error) { return "", badGroup(group.CheckName(o.Name)) }

func badGroup(err error) error {
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	return nil
}

// Definition is the group as the order wants it.
func (o CreateGroupOrder) Definition() *group.Definition {
	return &group.Definition{
		Name: o.Name, Topic: o.Topic, Scope: o.Scope, AckWait: o.AckWait, Backoff: o.Backoff,
		MaxDeliver: o.MaxDeliver, MaxAckPending: o.MaxAckPending, Ordered: o.Ordered,
	}
}

// GroupKeeper is what a Backend also is where its node looks after consumer groups. Its
// methods may be called from many goroutines; the orders are like those of an Operator.
type GroupKeeper interface {
	// Groups lists the groups as this region knows them: what others do is known within
	// a second.
	Groups(ctx context.Context) ([]Group, error)
	// DeadLetters lists the newest dead letters of a group, at most limit, the newest last.
	DeadLetters(ctx context.Context, name string, limit int) ([]DeadLetter, error)
	CreateGroup(ctx context.Context, order CreateGroupOrder, report Report) (Outcome, error)
	DeleteGroup(ctx context.Context, order DeleteGroupOrder, report Report) (Outcome, error)
	ResetGroup(ctx context.Context, order ResetGroupOrder, report Report) (Outcome, error)
	RepublishDead(ctx context.Context, order RepublishDeadOrder, report Report) (Outcome, error)
}
