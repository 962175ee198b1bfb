package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// Group is a consumer group and its progress on each log.
type Group struct {
	Name string `json:"name"`
	// Topic is the group's topic, or its topics separated by spaces.
	Topic geo.Topic   `json:"topic"`
	Scope group.Scope `json:"scope"`
	// CreatedOn is the stream on which an application created the group. It is empty if an operator manages the group.
	CreatedOn string `json:"created_on,omitempty"`
	// Ephemeral is the name of the consumer without a durable name for which the group exists, or empty.
	Ephemeral string `json:"ephemeral,omitempty"`
	// AckWaitSeconds, BackoffSeconds, MaxDeliver and MaxAckPending are its consumer settings. A MaxDeliver of 0 is
	// unlimited.
	AckWaitSeconds float64   `json:"ack_wait_seconds"`
	BackoffSeconds []float64 `json:"backoff_seconds,omitempty"`
	MaxDeliver     int       `json:"max_deliver,omitempty"`
	MaxAckPending  int       `json:"max_ack_pending"`
	// Ordered groups process each key's messages in order.
	Ordered bool `json:"ordered,omitempty"`
	// PausedUntil is when the group resumes its deliveries, or zero if it is not paused.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// DeadLettered counts the dead letters that the responding node has stored since it started.
	DeadLettered uint64 `json:"dead_lettered,omitempty"`
	// Parts are sorted by log, then by region.
	Parts []GroupPart `json:"parts"`
}

// GroupPart is a group's progress on one CommitLog: in the assigned region if the scope is once, and otherwise in one
// of the regions.
type GroupPart struct {
	// Log is the CommitLog's stream.
	Log string `json:"log"`
	// Region is the assigned region and Turn is the number of the assignment.
	Region geo.Region `json:"region"`
	Turn   uint64     `json:"turn"`
	// Floor is the committed offset. Above counts the acknowledged messages beyond it.
	Floor geo.Offset `json:"floor"`
	Above uint64     `json:"above"`
	// Left is the backlog as last reported by Region.
	Left uint64 `json:"left"`
	// LagSeconds is the age of the oldest unprocessed message, or 0 if there is none or the responding node cannot read it.
	LagSeconds float64 `json:"lag_seconds,omitempty"`
	// LeftUnknown is why the real backlog may be larger than Left, or empty.
	LeftUnknown string `json:"left_unknown,omitempty"`
	// Expired is a lower bound on the messages that retention removed before the group acknowledged
	// them, since the last AcceptGroupLossRequest or reset.
	Expired uint64 `json:"expired,omitempty"`
	// Skipped is always empty, because a group waits at a damaged entry. It is part of the released API.
	Skipped string `json:"skipped,omitempty"`
	// Stuck is why the group is blocked or cannot store a dead letter, or empty.
	Stuck string `json:"stuck,omitempty"`
	// Members lists the regions that recently had active or waiting members.
	Members []geo.Region `json:"members"`
	// Again counts the offsets that the responding node redelivered since it started although another region had
	// processed them.
	Again uint64 `json:"again,omitempty"`
	// Repeats counts the messages skipped because the group had processed the same message in another origin's log.
	Repeats uint64 `json:"repeats,omitempty"`
	// Twice counts the messages processed in two regions, because one kept running after it was declared down or could
	// not report its last acknowledgements. They are counted at failback.
	Twice uint64 `json:"twice,omitempty"`
	// WaitsFor is the log that must be finished first to preserve order. It is known only in the assigned region.
	WaitsFor string `json:"waits_for,omitempty"`
	// Problem is why the responding region cannot maintain the group's consumer.
	Problem string `json:"problem,omitempty"`
}

// CreateGroupRequest creates a group or updates its settings.
type CreateGroupRequest struct {
	Name  string      `json:"name"`
	Topic geo.Topic   `json:"topic"`
	Scope group.Scope `json:"scope"`
	// New starts the group at the end of the log instead of the beginning.
	New           bool            `json:"new,omitempty"`
	AckWait       time.Duration   `json:"ack_wait"` // in nanoseconds, like Backoff
	Backoff       []time.Duration `json:"backoff,omitempty"`
	MaxDeliver    int             `json:"max_deliver,omitempty"`
	MaxAckPending int             `json:"max_ack_pending"`
	// Ordered processes each key's messages in order. MaxAckPending is then 1.
	Ordered bool `json:"ordered,omitempty"`
	DryRun  bool `json:"dry_run,omitempty"`
}

// DeleteGroupRequest deletes a group and its positions in all regions.
type DeleteGroupRequest struct {
	Name   string `json:"name"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// ResetGroupRequest moves a group's position. Exactly one of Beginning, Now, Offset, Time and Like must be set.
type ResetGroupRequest struct {
	Name string `json:"name"`
	// Log restricts the reset to one CommitLog's stream.
	Log string `json:"log,omitempty"`
	// Region restricts the reset to one region, for groups in which each region processes every message.
	Region geo.Region `json:"region,omitempty"`
	// Beginning moves to the oldest retained message and Now to the end.
	Beginning bool `json:"beginning,omitempty"`
	Now       bool `json:"now,omitempty"`
	// Offset is the next message to process. It requires Log.
	Offset geo.Offset `json:"offset,omitempty"`
	// Time moves to the first message that the origin stored at or after that time.
	Time *time.Time `json:"time,omitempty"`
	// Like copies this region's position to the other regions.
	Like   geo.Region `json:"like,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// DeadLetter is a message in a dead-letter log.
type DeadLetter struct {
	// Log is that log's stream, e.g. "ORDERS-DLQ@us-east".
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	// From is the original position, such as "ORDERS@eu-west/17". Subject is the original subject.
	From    string `json:"from"`
	Subject string `json:"subject"`
	// Region dead-lettered it at Time, after Deliveries attempts.
	Region     geo.Region `json:"region"`
	Time       time.Time  `json:"time"`
	Deliveries int        `json:"deliveries"`
	Size       uint64     `json:"size"`
	// Reason is why a member terminated it, or empty if it ran out of deliveries.
	Reason string `json:"reason,omitempty"`
}

// RepublishDeadRequest republishes a group's dead letters from Region's own dead-letter log to their original subjects
// and removes them from that log.
type RepublishDeadRequest struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	// Subject selects the letters by their original subjects. If it is empty, all are selected.
	Subject LetterFilter `json:"subject,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
}

// LetterFilter is a subject filter with NATS wildcards. The empty filter matches every dead letter.
type LetterFilter string

// Matches reports whether the original subject of a dead letter passes the filter.
func (f LetterFilter) Matches(l DeadLetter) bool { return f == "" || geo.Topic(f).Matches(l.Subject) }

// Check returns an ErrBadRequest unless the filter is valid.
func (f LetterFilter) Check() error {
	if f == "" {
		return nil
	}
	if _, err := geo.ParseTopic("any." + string(f)); err != nil { // unlike a topic, it may begin with a wildcard
		return fmt.Errorf("%w: %q is not a subject filter, such as orders.*.42 or orders.>", ErrBadRequest, f)
	}
	return nil
}

// Verb implements Operation.
func (RepublishDeadRequest) Verb() string { return "group republish-dead" }

// Dry implements Operation.
func (r RepublishDeadRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r RepublishDeadRequest) In() (geo.Region, error) {
	return r.Region, cmp.Or(badGroup(group.CheckName(r.Name)), checkRegion(r.Region), r.Subject.Check())
}

// Verb implements Operation.
func (CreateGroupRequest) Verb() string { return "group create" }

// Verb implements Operation.
func (ResetGroupRequest) Verb() string { return "group reset" }

// Dry implements Operation.
func (r ResetGroupRequest) Dry() bool { return r.DryRun }

// In implements Operation. Any region can run the operation.
func (r ResetGroupRequest) In() (geo.Region, error) {
	err := badGroup(group.CheckName(r.Name))
	if err == nil && r.Log != "" {
		_, err = originOf(r.Log)
	}
	switch {
	case err != nil:
	case !ExactlyOne(r.Beginning, r.Now, r.Offset > 0, r.Time != nil, r.Like != ""):
		err = fmt.Errorf("%w: specify the new position with exactly one of beginning, now, offset, time and like", ErrBadRequest)
	case r.Offset > 0 && r.Log == "":
		err = fmt.Errorf("%w: an offset requires a log", ErrBadRequest)
	}
	return "", err
}

// Verb implements Operation.
func (DeleteGroupRequest) Verb() string { return "group delete" }

// Dry implements Operation.
func (r CreateGroupRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r DeleteGroupRequest) Dry() bool { return r.DryRun }

// In implements Operation. Any region can run the operation.
func (r CreateGroupRequest) In() (geo.Region, error) { return "", badGroup(r.Definition().Validate()) }

// In implements Operation. Any region can run the operation.
func (r DeleteGroupRequest) In() (geo.Region, error) { return "", badGroup(group.CheckName(r.Name)) }

func badGroup(err error) error {
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	return nil
}

// Definition returns the requested group definition.
func (r CreateGroupRequest) Definition() *group.Definition {
	return &group.Definition{
		Name: r.Name, Topic: r.Topic, Scope: r.Scope, AckWait: r.AckWait, Backoff: r.Backoff,
		MaxDeliver: r.MaxDeliver, MaxAckPending: r.MaxAckPending, Ordered: r.Ordered,
	}
}

// ListGroups lists the groups as known in this region. Other regions' progress is up to a second old.
type ListGroups func(context.Context) ([]Group, error)

// ListDeadLetters lists up to limit of a group's newest dead letters, oldest first.
type ListDeadLetters func(ctx context.Context, group string, limit int) ([]DeadLetter, error)

// GroupList is the response that lists groups.
type GroupList struct {
	Groups []Group `json:"groups"`
}

// DeadLetterList is the response that lists a group's dead letters.
type DeadLetterList struct {
	Letters []DeadLetter `json:"dead_letters"`
}
