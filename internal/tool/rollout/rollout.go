package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/internal/sys"
)

const (
	pollInterval = 2 * time.Second
	// failbackTimeout bounds the wait for a region after a rolling restart, because its failback may be manual.
	failbackTimeout = 2 * time.Minute
	// statusTimeout bounds the wait for the status of a cluster that has not restarted yet. Its brokers may not accept the new
	// settings with which the job connects, as when the change turns on TLS.
	statusTimeout = 2 * time.Minute
)

const (
	holdPatch       = `{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}`
	convertingPatch = `{"metadata":{"annotations":{"` + convertingKey + `":"true"}}}`
	releasePatch    = `{"metadata":{"annotations":{"` + convertingKey + `":null}},` +
		`"spec":{"updateStrategy":{"type":"RollingUpdate","rollingUpdate":{"partition":0}}}}`
)

var errRestarting = errors.New("pods are restarting")

// Rollout restarts the regions of a release. A region's StatefulSet has its name.
type Rollout struct {
	Kubernetes *Client
	Nodes      Nodes
	// Notify reports progress.
	Notify func(format string, args ...any)
}

// Hold keeps changes of the regions' StatefulSets from restarting their pods. refusals has the reasons for which regions
// must not be stopped as a whole. If the change to the given generation would stop such a region, Hold fails, and holds nothing.
func (r *Rollout) Hold(ctx context.Context, regions []string, generation string, refusals map[string]string) error {
	var existing []string
	for _, name := range regions {
		set, err := r.Kubernetes.statefulSet(ctx, name)
		if errors.Is(err, errNotFound) { // the upgrade creates it
			continue
		}
		if err != nil {
			return err
		}
		stops := set.Spec.Replicas > 0 && set.Spec.Template.Metadata.Annotations[generationKey] != generation
		if stops && refusals[name] != "" {
			return errors.New(refusals[name])
		}
		existing = append(existing, name)
	}
	for _, name := range existing {
		if err := r.Kubernetes.patch(ctx, name, holdPatch); err != nil {
			return err
		}
	}
	return nil
}

// Restart blocks until all pods of the regions are updated and ready, and ends the holds. It has no timeout.
func (r *Rollout) Restart(ctx context.Context, regions []string) error {
	if err := r.Hold(ctx, regions, "", nil); err != nil { // the upgrade may have created a StatefulSet for running pods
		return err
	}
	var restarts []*restart
	for _, name := range regions {
		next := &restart{Rollout: r, name: name}
		if err := next.await(ctx, next.repair); err != nil {
			return err
		}
		restarts = append(restarts, next)
	}
	for _, next := range restarts {
		r.Notify("updating %s", next.name)
		if err := next.await(ctx, next.advance); err != nil {
			return err
		}
	}
	return nil
}

// restart is the update of one region.
type restart struct {
	*Rollout
	name     string
	replaced bool // a pod has been deleted

	silentSince time.Time // when no node began to respond, or zero
	readySince  time.Time // when the wait for the failback began, or zero
}

// await repeats step with new observations until it succeeds or is refused. Its other errors say what it waits for.
func (r *restart) await(ctx context.Context, step func(context.Context, *region) error) error {
	reported := ""
	for {
		now, err := r.Kubernetes.observe(ctx, r.name)
		if errors.Is(err, errNotFound) {
			return err
		}
		if err == nil {
			err = step(ctx, now)
		}
		if err == nil || errors.Is(err, errRefused) {
			return err
		}
		if err.Error() != reported {
			reported = err.Error()
			r.Notify("%s: waiting: %s", r.name, reported)
		}
		if !sys.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the update of %s was interrupted; repeat the upgrade: %w", r.name, context.Cause(ctx))
		}
	}
}

// repair replaces the pods that were down before the rollout began. The regions before this one may depend on them.
func (r *restart) repair(ctx context.Context, now *region) error {
	mixed := slices.ContainsFunc(now.pods, now.incompatible)
	switch {
	case mixed && now.outOfService():
		return r.replaceAll(ctx, now)
	case mixed: // a new pod could not join the others
		return nil
	case now.outOfService():
		return r.replace(ctx, now.filter(now.outdated))
	}
	return r.replace(ctx, now.broken())
}

// advance takes the next step, and returns nil when the region is updated.
func (r *restart) advance(ctx context.Context, now *region) error {
	var err error
	switch {
	case slices.ContainsFunc(now.pods, now.incompatible):
		err = r.convert(ctx, now)
	case len(now.broken()) > 0:
		err = r.replace(ctx, now.broken())
	case slices.ContainsFunc(now.pods, now.outdated):
		err = r.roll(ctx, now)
	default:
		return r.finish(ctx, now)
	}
	if err != nil {
		return err
	}
	return errRestarting
}

// convert drains the region, and replaces all pods of the old generation.
func (r *restart) convert(ctx context.Context, now *region) error {
	if !now.converting() { // otherwise an earlier attempt has stopped some pods
		if err := now.checkReplaceable(); err != nil {
			return err
		}
	}
	if err := r.drain(ctx, r.name); err != nil {
		return err
	}
	return r.replaceAll(ctx, now)
}

func (r *restart) replaceAll(ctx context.Context, now *region) error {
	if err := r.Kubernetes.patch(ctx, r.name, convertingPatch); err != nil {
		return err
	}
	return r.replace(ctx, now.filter(now.outdated))
}

// roll replaces the next pod, if the region can do without its broker.
func (r *restart) roll(ctx context.Context, now *region) error {
	if err := now.checkComplete(); err != nil {
		return err
	}
	if err := now.checkAvailable(); err != nil {
		return err
	}
	if err := r.checkCluster(ctx, now); err != nil {
		return err
	}
	// A pod may have been evicted while the nodes were queried.
	again, err := r.Kubernetes.observe(ctx, r.name)
	if err != nil {
		return err
	}
	if err := again.checkAvailable(); err != nil {
		return err
	}
	return r.replace(ctx, now.filter(now.outdated)[:1])
}

// checkCluster is like checkInSync, but ignores a single broker, and applies statusTimeout.
func (r *restart) checkCluster(ctx context.Context, now *region) error {
	if len(now.pods) == 1 {
		return nil
	}
	err := r.checkInSync(ctx, now)
	untouched := len(now.filter(now.outdated)) == len(now.pods)
	switch {
	case !errors.Is(err, errNoStatus) || !untouched:
		r.silentSince = time.Time{}
	case r.silentSince.IsZero():
		r.silentSince = time.Now()
	case time.Since(r.silentSince) >= statusTimeout:
		r.Notify("%s: all pods are ready, but %v; restarting the first", r.name, err)
		return nil
	}
	return err
}

func (r *restart) replace(ctx context.Context, pods []pod) error {
	for _, p := range pods {
		r.Notify("replacing %s", p.Metadata.Name)
		r.replaced = true
		if err := r.Kubernetes.delete(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// finish ends the hold once the updated region works.
func (r *restart) finish(ctx context.Context, now *region) error {
	if err := now.checkAvailable(); err != nil {
		return err
	}
	var err error
	switch {
	case now.converting():
		err = r.checkConverted(ctx, now)
	case r.replaced:
		err = r.checkRestarted(ctx, now)
	}
	if err != nil {
		return err
	}
	return r.Kubernetes.patch(ctx, r.name, releasePatch)
}

func (r *restart) checkConverted(ctx context.Context, now *region) error {
	if err := r.checkInSync(ctx, now); err != nil {
		return err
	}
	return r.checkUp(ctx, r.name)
}

func (r *restart) checkRestarted(ctx context.Context, now *region) error {
	if err := r.checkCluster(ctx, now); err != nil {
		return err
	}
	if r.readySince.IsZero() {
		r.readySince = time.Now()
	}
	err := r.checkUp(ctx, r.name)
	if err != nil && time.Since(r.readySince) >= failbackTimeout {
		r.Notify("%s is not known to have failed back; continuing", r.name)
		return nil
	}
	return err
}
