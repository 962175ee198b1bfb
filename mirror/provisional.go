package mirror

import (
	"context"
	"fmt"

	"geomq/geo"
)

// Only an origin numbers the deletions of its log. While there is none, each holder records the entries that it deletes
// as provisional deletions, with numbers of its own. They explain holes and keep seals verifiable as numbered ones do,
// but links do not carry them: holders fetch them from each other with QueryProvisional.

// ProvisionalHolder is an optional interface of a HeldLog that may have provisional deletions.
type ProvisionalHolder interface {
	// Provisional returns the provisional deletions, numbered consecutively from 1.
	Provisional(ctx context.Context) ([]geo.Deletion, error)
}

// ProvisionalReplicas is an optional interface of Replicas, for replicas that do not exist yet.
type ProvisionalReplicas interface {
	// ProvisionalOf is like ProvisionalHolder.Provisional.
	ProvisionalOf(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error)
}

// Provisional returns the provisional deletions of log, if it supports them.
func Provisional(ctx context.Context, log HeldLog) ([]geo.Deletion, error) {
	holder, ok := innermost(log).(ProvisionalHolder)
	if !ok {
		return nil, nil
	}
	deletions, err := holder.Provisional(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the provisional deletions: %w", err)
	}
	return deletions, nil
}

// addProvisional records the provisional deletions of log.
func (h *holes) addProvisional(ctx context.Context, log HeldLog) error {
	deletions, err := Provisional(ctx, log)
	for i := range deletions {
		h.add(&deletions[i])
	}
	return err
}

// absentReplicaState returns the state of a replica that does not exist yet.
func absentReplicaState(ctx context.Context, replicas Replicas, id geo.CommitLog) (ReplicaState, error) {
	store, ok := replicas.(ProvisionalReplicas)
	if !ok {
		return ReplicaState{}, nil
	}
	deletions, err := store.ProvisionalOf(ctx, id)
	var known holes
	for i := range deletions {
		known.add(&deletions[i])
	}
	return ReplicaState{Deleted: known.deleted}, err
}

// answerProvisional adds the provisional deletions that follow number after to a reply.
func answerProvisional(ctx context.Context, log HeldLog, after uint64, state *HolderState) error {
	all, err := Provisional(ctx, log)
	state.ProvisionalCount = uint64(len(all))
	size := 0
	for i := after; i < state.ProvisionalCount && size < maxDeletedBytes; i++ {
		note := Encode(nil, &DeletionNote{Deletion: all[i]})
		state.Provisional = append(state.Provisional, note)
		size += len(note)
	}
	return err
}

// QueryProvisional queries region to, on behalf of region self, for its provisional deletions of log that follow
// number after. It returns the first batch, and the number of all that the holder has. Errors are as for
// QueryDeletions.
func QueryProvisional(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region, after uint64) ([]geo.Deletion, uint64, error) {
	state, _, err := queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: self, ProvisionalAfter: &after})
	if err != nil {
		return nil, 0, err
	}
	if state.Problem != "" {
		return nil, 0, fmt.Errorf("%s cannot list its provisional deletions of %s: %s", to, log, state.Problem)
	}
	deletions, err := decodeDeletions(state.Provisional, after)
	if err != nil {
		return nil, 0, fmt.Errorf("the provisional deletions of %s in %s: %w", log, to, err)
	}
	return deletions, state.ProvisionalCount, nil
}
