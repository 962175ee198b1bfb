package mirror

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

// adopt opens the replica for writing and starts the pipeline stages.
func (s *sinkSession) adopt(ctx context.Context, a Adopt) *Failed {
	log := s.link.cfg.Log
	if !a.Exists {
		replica, err := s.link.cfg.Replicas.Create(ctx, log, a.From, a.Epochs)
		if err != nil {
			return &Failed{localCause(err), fmt.Sprintf("could not create the replica of %s: %v", log, err)}
		}
		s.replica = replica
	}
	last := a.From - 1
	s.applied.begin(last)
	if a.Mend {
		if err := s.repair(ctx, a.Epochs, last); err != nil {
			return &Failed{localCause(err), fmt.Sprintf("could not remove resurrected entries from the replica of %s: %v", log, err)}
		}
	}
	appender, err := s.replica.Append(ctx, last, s.advance)
	if err != nil {
		return &Failed{localCause(err), fmt.Sprintf("could not write to the replica of %s: %v", log, err)}
	}
	s.handed = last
	s.welcome = max(time.Since(s.start), 1)
	s.link.stats.sessions.Add(1)
	s.link.setState(StateStreaming, "", "")
	s.group.Go(func() {
		defer appender.Close()
		s.applyAll(ctx, appender, last)
	})
	s.group.Go(func() {
		select {
		case <-appender.Done():
			if err := appender.Err(); err != nil { // nil: applyAll has closed it
				s.fail(Failed{localCause(err), err.Error()})
			}
		case <-ctx.Done():
		}
	})
	return nil
}

// renew extends the replica's epoch table. The table is written last, so that after a crash the next session finds the
// old table and repeats the work. The seals of retired entries are removed too, because the origin seals those blocks
// again.
func (s *sinkSession) renew(ctx context.Context, a Renew) *Failed {
	s.welcome = max(time.Since(s.start), 1)
	if failed := s.checkEpochEnd(ctx, a); failed != nil {
		return failed
	}
	if err := s.renewed(ctx, a); err != nil {
		return &Failed{localCause(err), fmt.Sprintf("could not update the replica of %s to the epochs %s: %v", s.link.cfg.Log, a.Epochs.Describe(), err)}
	}
	return nil
}

// checkEpochEnd compares the last entry that the replica would keep with the holder's. If they differ, the new epoch
// continues another history.
func (s *sinkSession) checkEpochEnd(ctx context.Context, a Renew) *Failed {
	if a.digest == nil {
		return nil
	}
	id, state := s.link.cfg.Log, &s.machine.initial
	known := holes{compacted: id.Compacted(), deleted: state.Deleted, gaps: state.Gaps}
	stored, err := known.digestAt(ctx, s.replica, a.Last)
	same := stored == nil || *stored == *a.digest
	if !same && id.Control() {
		same, err = isSameRecord(ctx, s.replica, a.Last, *a.digest)
	}
	switch {
	case err != nil:
		return &Failed{localCause(err), fmt.Sprintf("could not compare the replica of %s: %v", id, err)}
	case !same:
		return &Failed{CauseConflict, entryDiffers(id, a.Last, s.machine.holder, s.link.cfg.To)}
	}
	return nil
}

func (s *sinkSession) renewed(ctx context.Context, a Renew) error {
	if a.Retire.Len() > 0 {
		s.log.Warn("entries of the replica are no longer part of the log; moving them to the ledger", "offsets", a.Retire.String(), "epochs", a.Epochs.Describe())
		if err := s.replica.Retire(ctx, a.Retire, retired(a.Epochs)); err != nil {
			return err
		}
	}
	if err := s.replica.DropSeals(ctx, a.Last); err != nil {
		return err
	}
	return s.replica.SetEpochs(ctx, a.Epochs)
}

// retired returns the reason that is recorded in the ledger.
func retired(epochs geo.Epochs) string {
	return fmt.Sprintf("beyond the end of an epoch: the log's epochs are %s", epochs.Describe())
}

// repair removes retired or deleted entries that reappeared because a power cut lost their removal. It also removes
// seals that outlived their entries.
func (s *sinkSession) repair(ctx context.Context, epochs geo.Epochs, last geo.Offset) error {
	s.log.Warn("removed entries or seals have reappeared in the replica, probably after a power cut; removing them again")
	if err := s.replica.DropSeals(ctx, last); err != nil {
		return err
	}
	for _, r := range epochs.Skipped().Intersect(geo.Range{First: 1, Last: last}) {
		if err := s.replica.Retire(ctx, r, retired(epochs)); err != nil {
			return err
		}
	}
	var failed error
	err := eachDeletion(ctx, s.replica, 0, func(d *geo.Deletion) {
		if failed == nil {
			failed = s.replica.Delete(ctx, *d)
		}
	})
	if failed != nil {
		return failed
	}
	return err
}
