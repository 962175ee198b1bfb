// Package rollout restarts the StatefulSets of a Helm release one at a time. Kubernetes would update them all at once,
// which takes every region down together.
//
// The chart calls Client.Hold before Helm changes the StatefulSets, and Client.Release for each of them afterwards. A hold is
// a partition of the rolling update that is above all pods. The chart does not set that field, so Helm leaves it alone.
// Both calls are idempotent: the next upgrade completes one that was interrupted.
package rollout
