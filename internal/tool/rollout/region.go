package rollout

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

const (
	// generationKey is the chart's annotation of a pod with its generation. Those of witnesses and of 0.5.0 have none.
	generationKey = "geomq/generation"
	// brokersKey is the chart's annotation of a StatefulSet with the size of its cluster, including stopped brokers.
	brokersKey = "geomq/brokers"
	// convertingKey annotates a StatefulSet from when all its pods are stopped until its region has failed back.
	convertingKey = "geomq/converting"

	revisionKey     = "controller-revision-hash"
	brokerContainer = "geomq"
)

// region is an observation of a StatefulSet and its pods.
type region struct {
	name string
	set  statefulSet
	pods []pod // from the highest ordinal down
}

// live reports whether the pod exists and is not terminating.
func (p pod) live() bool { return p.Metadata.UID != "" && p.Metadata.DeletionTimestamp.IsZero() }

// readiness reports whether the pod is ready, and for how long it has been in that state.
func (p pod) readiness() (ready bool, age time.Duration) {
	for _, c := range p.Status.Conditions {
		if c.Type == "Ready" && p.live() {
			return c.Status == "True", time.Since(c.LastTransitionTime)
		}
	}
	return false, 0
}

func (p pod) ready() bool {
	ready, _ := p.readiness()
	return ready
}

// running reports whether the broker's process may be running. It may then count towards a quorum, even if it is not ready.
func (p pod) running() bool {
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == brokerContainer {
			return c.State.Running != nil
		}
	}
	return p.Status.Phase == "Running"
}

func (r *region) filter(keep func(pod) bool) []pod {
	return slices.DeleteFunc(slices.Clone(r.pods), func(p pod) bool { return !keep(p) })
}

func (r *region) outdated(p pod) bool {
	return p.live() && p.Metadata.Labels[revisionKey] != r.set.Status.UpdateRevision
}

// incompatible reports whether a pod belongs to another generation than the template.
func (r *region) incompatible(p pod) bool {
	return p.live() && p.Metadata.Annotations[generationKey] != r.set.Spec.Template.Metadata.Annotations[generationKey]
}

func (r *region) converting() bool { return r.set.Metadata.Annotations[convertingKey] != "" }

// settleTime is how long a change of a pod's readiness must last before it counts.
func (r *region) settleTime() time.Duration {
	return time.Duration(r.set.Spec.MinReadySeconds) * time.Second
}

func (r *region) unavailable(p pod) bool {
	ready, age := p.readiness()
	return !ready || age < r.settleTime()
}

// outOfService reports whether no pod has been ready for some time.
func (r *region) outOfService() bool {
	return !slices.ContainsFunc(r.pods, func(p pod) bool {
		ready, age := p.readiness()
		return ready || (p.live() && p.running() && age < r.settleTime())
	})
}

// broken returns the outdated pods whose replacement stops no working broker.
func (r *region) broken() []pod {
	onlyOne := len(r.filter(r.unavailable)) == 1
	return r.filter(func(p pod) bool {
		return r.outdated(p) && !p.ready() && (onlyOne || !p.running())
	})
}

// checkAvailable returns an error unless all pods have been ready for some time.
func (r *region) checkAvailable() error {
	if waiting := r.filter(r.unavailable); len(waiting) > 0 {
		return fmt.Errorf("%s has not been ready for %v", waiting[0].Metadata.Name, r.settleTime())
	}
	return nil
}

// checkComplete returns an error if the cluster has a broker that is stopped for its removal.
func (r *region) checkComplete() error {
	if brokers, _ := strconv.Atoi(r.set.Metadata.Annotations[brokersKey]); brokers > len(r.pods) {
		return fmt.Errorf("%w to restart %s while %s-%d is stopped: complete its removal, or start it", errRefused, r.name, r.name, brokers)
	}
	return nil
}

// checkReplaceable returns an error if a pod might not return after a stop of all pods, as when its machine is down. The
// region would then stay down, because a conversion needs all brokers.
func (r *region) checkReplaceable() error {
	for _, p := range r.pods {
		// A new broker waits beside those of another generation, and an old one may reject the new configuration.
		expected := p.live() && p.Status.Phase == "Running" && (!r.incompatible(p) || !p.running())
		if !p.ready() && !expected {
			return fmt.Errorf("%s is not ready", p.Metadata.Name)
		}
	}
	return r.checkComplete()
}
