package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
)

// BucketState says what clients can do with a bucket in one region.
type BucketState string

const (
	// BucketOpen can be read and written.
	BucketOpen BucketState = "open"
	// BucketReadOnly can be read: its home can't be reached, or takes nothing.
	BucketReadOnly BucketState = "read-only"
	// BucketWaiting is not there yet.
	BucketWaiting BucketState = "waiting"
)

// Bucket is a KV bucket that all regions have.
type Bucket struct {
	Name geo.Bucket `json:"name"`
	// Home is the region that decides what is in it.
	Home geo.Region `json:"home"`
	// History is how many revisions of each key stay.
	History int `json:"history"`
	// Log is the stream in which its home writes it.
	Log string `json:"log"`
	// Copies are those of the regions that spoke.
	Copies []BucketCopy `json:"copies"`
}

// BucketCopy is a bucket as one region shows it to clients.
type BucketCopy struct {
	Region geo.Region  `json:"region"`
	State  BucketState `json:"state"`
	// Revision is the newest one there, Revisions how many there are.
	Revision  uint64 `json:"revision"`
	Revisions uint64 `json:"revisions"`
	Bytes     uint64 `json:"bytes"`
	// Problem says what keeps it from being as it should.
	Problem string `json:"problem,omitempty"`
}

// CreateBucketOrder makes a KV bucket in all regions. It is carried out in Home.
type CreateBucketOrder struct {
	Bucket  geo.Bucket `json:"bucket"`
	Home    geo.Region `json:"home"`
	History int        `json:"history"`
	DryRun  bool       `json:"dry_run,omitempty"`
}

// DeleteBucketOrder removes one from all regions, with all that is in it.
type DeleteBucketOrder struct {
	Bucket geo.Bucket `json:"bucket"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// MoveBucketOrder gives a bucket another home, Home, where it is carried out.
type MoveBucketOrder struct {
	Bucket geo.Bucket `json:"bucket"`
	Home   geo.Region `json:"home"`
	// Lost says that the home which it has is lost.
	Lost   bool   `json:"lost,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (MoveBucketOrder) Verb() string { return "bucket move" }

// Dry implements Order.
func (o MoveBucketOrder) Dry() bool { return o.DryRun }

// In implements Order: the home that it is to have.
func (o MoveBucketOrder) In() (geo.Region, error) {
	return o.Home, firstError(checkBucket(o.Bucket), checkRegion(o.Home))
}

// mostHistory is JetStream's for KV buckets.
const mostHistory = 64

// Verb implements Order.
func (CreateBucketOrder) Verb() string { return "bucket create" }

// Verb implements Order.
func (DeleteBucketOrder) Verb() string { return "bucket delete" }

// Dry implements Order.
func (o CreateBucketOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o DeleteBucketOrder) Dry() bool { return o.DryRun }

// In implements Order: the bucket's home.
func (o CreateBucketOrder) In() (geo.Region, error) {
	var err error
	if o.History < 1 || o.History > mostHistory {
		err = fmt.Errorf("%w: a bucket keeps 1 to %d revisions of a key", ErrBadRequest, mostHistory)
	}
	return o.Home, firstError(checkBucket(o.Bucket), checkRegion(o.Home), err)
}

// In implements Order: any region can do it.
func (o DeleteBucketOrder) In() (geo.Region, error) { return "", checkBucket(o.Bucket) }

func checkBucket(b geo.Bucket) error {
	if _, err := geo.ParseBucket(string(b)); err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	return nil
}

// BucketKeeper is what an Operator also is whose node looks after buckets of all regions.
type BucketKeeper interface {
	CreateBucket(ctx context.Context, order CreateBucketOrder, report Report) (Outcome, error)
	MoveBucket(ctx context.Context, order MoveBucketOrder, report Report) (Outcome, error)
	DeleteBucket(ctx context.Context, order DeleteBucketOrder, report Report) (Outcome, error)
}

// takeBuckets adds how another node's region shows them. Of one region's nodes the first counts that shows a bucket.
// A problem is taken from any node, because only the leader of the bucket's log detects some of them.
func (s *Status) takeBuckets(all []Bucket) {
	for _, b := range all {
		at := slices.IndexFunc(s.Buckets, func(o Bucket) bool { return o.Name == b.Name })
		if at < 0 {
			s.Buckets = append(s.Buckets, b)
			continue
		}
		there := &s.Buckets[at]
		copies := slices.Clone(there.Copies)
		for _, c := range b.Copies {
			switch of := slices.IndexFunc(copies, func(o BucketCopy) bool { return o.Region == c.Region }); {
			case of < 0:
				copies = append(copies, c)
			case copies[of].State == BucketWaiting:
				c.Problem = cmp.Or(c.Problem, copies[of].Problem)
				copies[of] = c
			default:
				copies[of].Problem = cmp.Or(copies[of].Problem, c.Problem)
			}
		}
		there.Copies = copies
	}
}

// homeSentence says which buckets can't be written without a region, or nothing.
func (s *Status) homeSentence(region geo.Region) string {
	var names []string
	for i := range s.Buckets {
		if s.Buckets[i].Home == region {
			names = append(names, string(s.Buckets[i].Name))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; without it nobody writes its buckets: " + someOf(names, 0)
}

// bucketTroubles tells which buckets can't be written, and what is wrong with copies.
func (s *Status) bucketTroubles() (all []Trouble) {
	var lost []string
	home := geo.Region("")
	for i := range s.Buckets {
		b := &s.Buckets[i]
		for _, c := range b.Copies {
			if c.Problem != "" {
				all = append(all, Trouble{Kind: TroubleLog, Region: c.Region, Log: b.Log, Text: fmt.Sprintf("bucket %s in %s: %s", b.Name, c.Region, c.Problem)})
			}
		}
		if s.Scope == ScopeAll && !slices.ContainsFunc(s.Regions, func(r Region) bool { return r.Name == b.Home && (r.State == RegionUp || r.State == RegionSlow) }) {
			lost, home = append(lost, string(b.Name)), b.Home
		}
	}
	if len(lost) > 0 {
		all = append(all, Trouble{Kind: TroubleLog, Grave: true, Region: home, Text: fmt.Sprintf("nobody can write the buckets whose home is lost (%s): start %s again, or give them another home (geomq bucket move --help)", strings.Join(lost, ", "), home)})
	}
	return all
}
