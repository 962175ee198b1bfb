package mirror

import (
	"context"
	"time"

	"geomq/geo"
)

// Deprecated: Use [RateLimiter].
type Purse = RateLimiter

// Deprecated: Use [CreditPool].
type Bank = CreditPool

// Deprecated: Use [HolderState].
type Standing = HolderState

// Deprecated: Use [Missing].
const Lacking = Missing

// Deprecated: Use [NewCreditPool].
func NewBank(bytes uint64) *CreditPool { return NewCreditPool(bytes) }

// Deprecated: Use [Sink.InFlight].
func (s *Sink) UnderWay() uint64 { return s.InFlight() }

// Deprecated: Use [LinkStatus.MissingOffsets].
func (s *LinkStatus) Lacks() geo.Ranges { return s.MissingOffsets() }

// Deprecated: Use [LinkStatus.LastHeartbeat].
func (s *LinkStatus) LastWord() *geo.LastHeartbeat { return s.LastHeartbeat() }

// Deprecated: Use [Query].
type Ask = Query

// Deprecated: Use [Querier].
type Asker = Querier

// Deprecated: Use [QueryHolder].
func AskHolder(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region) (HolderState, time.Duration, error) {
	return QueryHolder(ctx, a, to, log, self)
}

// Deprecated: Use [QueryMissing].
func AskWhole(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region) (HolderState, time.Duration, error) {
	return QueryMissing(ctx, a, to, log, self)
}

// Deprecated: Use [QueryBeyond].
func AskBeyond(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region, beyond geo.Offset) (HolderState, error) {
	return QueryBeyond(ctx, a, to, log, self, beyond)
}

// Deprecated: Use [QueryDeletions].
func AskDeletions(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region, after uint64) ([]geo.Deletion, uint64, error) {
	return QueryDeletions(ctx, a, to, log, self, after)
}

// Deprecated: Use [QueryEnds].
func AskEnds(ctx context.Context, a Querier, to geo.Region, links []*Link) error {
	return QueryEnds(ctx, a, to, links)
}

// Deprecated: Use [ReplicaState].
type Stand = ReplicaState

// Deprecated: Use [Link.SetPosition].
func (l *Link) Stand(last geo.Offset) { l.SetPosition(last) }

// Deprecated: Use [Link.HasPosition].
func (l *Link) Stood() bool { return l.HasPosition() }

// Deprecated: Use [Link.OriginRecovering].
func (l *Link) Shut() bool { return l.OriginRecovering() }

// Deprecated: Use [BytesReceived].
type Came = BytesReceived

// Deprecated: Use [BatchesRead].
type Brought = BatchesRead

// Deprecated: Use [CreditBorrowed].
type Lent = CreditBorrowed

// Deprecated: Use [BlockReader.Compare].
func (r *BlockReader) Judge(ctx context.Context, seal geo.Seal, d *BlockDigests) error {
	return r.Compare(ctx, seal, d)
}
