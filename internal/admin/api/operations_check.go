package api

import (
	"cmp"
	"fmt"

	"geomq/geo"
)

// Operation is an administrative operation, such as a PurgeRequest or a FailoverRequest.
type Operation interface {
	// Verb returns the command name, such as "log purge".
	Verb() string
	// In validates the operation and returns the region that must run it, or "" for any region. The error wraps
	// ErrBadRequest.
	In() (geo.Region, error)
	// Dry reports whether this is a dry run.
	Dry() bool
}

// CommandOf returns the command name of an operation. It differs from Verb for "link unset" and "link resume".
func CommandOf(op Operation) string {
	switch o := op.(type) {
	case SetLinksRequest:
		if o.Empty() {
			return "link unset"
		}
	case PauseLinksRequest:
		if o.Seconds == 0 {
			return "link resume"
		}
	}
	return op.Verb()
}

// Verb implements Operation.
func (PurgeRequest) Verb() string { return "log purge" }

// Verb implements Operation.
func (DeleteRequest) Verb() string { return "log delete" }

// Verb implements Operation.
func (RepairRequest) Verb() string { return "log repair" }

// Verb implements Operation.
func (AcceptGapRequest) Verb() string { return "link accept-gap" }

// Verb implements Operation.
func (AdmitRequest) Verb() string { return "log admit" }

// Verb implements Operation.
func (RebalanceRequest) Verb() string { return "log even" }

// Verb implements Operation.
func (RepublishRequest) Verb() string { return "ledger republish" }

// Dry implements Operation.
func (r PurgeRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r DeleteRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RepairRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r AcceptGapRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r AdmitRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RebalanceRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RepublishRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns the origin's region.
func (r PurgeRequest) In() (geo.Region, error) {
	if !ExactlyOne(r.Before > 0, r.Keep != nil, r.Subject != "") {
		return "", fmt.Errorf("%w: specify exactly one of before, keep and subject", ErrBadRequest)
	}
	return purgeableOrigin(r.Log)
}

// In implements Operation. It returns the origin's region.
func (r DeleteRequest) In() (geo.Region, error) {
	if err := checkRanges(r.Offsets); err != nil || len(r.Offsets) == 0 {
		return "", fmt.Errorf("%w: specify the offsets to delete in ascending order; offsets start at 1", ErrBadRequest)
	}
	return purgeableOrigin(r.Log)
}

// In implements Operation.
func (r RepairRequest) In() (geo.Region, error) {
	if r.From != "" && r.From == r.Region {
		return "", fmt.Errorf("%w: %s can't be repaired from itself; name another holder", ErrBadRequest, r.Region)
	}
	_, err := anyLog(r.Log) // a control log's replica can be rebuilt too
	return r.Region, cmp.Or(err, checkRegion(r.Region))
}

// In implements Operation.
func (r AcceptGapRequest) In() (geo.Region, error) {
	origin, err := originOf(r.Log)
	if err == nil && origin == r.Region {
		err = fmt.Errorf("%w: %s is the origin of %s; gaps are accepted for replicas only", ErrBadRequest, r.Region, r.Log)
	}
	return r.Region, cmp.Or(err, checkRegion(r.Region), checkRanges(r.Ranges))
}

// In implements Operation. It returns the origin's region.
func (r AdmitRequest) In() (geo.Region, error) {
	if r.Seconds == 0 || r.Seconds > maxAdmitSeconds {
		return "", fmt.Errorf("%w: specify a duration from 1 s to 24 h", ErrBadRequest)
	}
	return originOf(r.Log)
}

// maxAdmitSeconds is one day. For longer, change max_unreplicated.
const maxAdmitSeconds = 24 * 60 * 60

// In implements Operation.
func (r RebalanceRequest) In() (geo.Region, error) {
	_, err := geo.ParseLogName(string(r.Log))
	if err != nil {
		err = fmt.Errorf("%w: %w; name the log without a region, e.g. ORDERS", ErrBadRequest, err)
	}
	return r.Region, cmp.Or(err, checkRegion(r.Region))
}

// In implements Operation.
func (r RepublishRequest) In() (geo.Region, error) {
	if !ExactlyOne(len(r.IDs) > 0, r.Log != "", len(r.Elsewhere) > 0) {
		return "", fmt.Errorf("%w: specify either ledger ids or a log", ErrBadRequest)
	}
	var err error
	if r.Log != "" {
		_, err = originOf(r.Log)
	}
	return r.Region, cmp.Or(err, checkRegion(r.Region))
}

// ExactlyOne reports whether exactly one of several alternatives was given.
func ExactlyOne(given ...bool) bool {
	n := 0
	for _, is := range given {
		if is {
			n++
		}
	}
	return n == 1
}

// originOf returns the origin of a log that operators may change.
func originOf(stream string) (geo.Region, error) {
	log, err := anyLog(stream)
	if err == nil && log.Control() {
		err = fmt.Errorf("%w: %s is managed by geomq and cannot be changed", ErrBadRequest, stream)
	}
	return log.Origin, err
}

// purgeableOrigin returns the origin of a log whose entries operators may remove.
func purgeableOrigin(stream string) (geo.Region, error) {
	origin, err := originOf(stream)
	if log, _ := anyLog(stream); err == nil && log.Compacted() {
		bucket, _, _ := log.Log.Bucket()
		err = fmt.Errorf("%w: %s is the log of the bucket %s: purge its keys, as with nats kv purge %s KEY", ErrBadRequest, stream, bucket, bucket)
	}
	return origin, err
}

func anyLog(stream string) (geo.CommitLog, error) {
	log, err := geo.ParseCommitLog(stream)
	if err != nil {
		return log, fmt.Errorf("%w: %w; write a log with its origin, e.g. ORDERS@us-east", ErrBadRequest, err)
	}
	return log, nil
}

func checkRegion(region geo.Region) error {
	if _, err := geo.ParseRegion(string(region)); err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	return nil
}

// checkRanges rejects ranges that are not in canonical form.
func checkRanges(ranges geo.Ranges) error {
	end := geo.Offset(0)
	for i, r := range ranges {
		outOfOrder := i > 0 && r.First <= end
		if r.First == 0 || r.Len() == 0 || outOfOrder {
			return fmt.Errorf("%w: invalid range %v: offsets must start at 1 and ascend", ErrBadRequest, r)
		}
		end = r.Last
	}
	return nil
}
