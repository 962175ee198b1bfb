// Package rollout restarts the brokers of a Helm release safely. Kubernetes would update all StatefulSets at once, which takes
// every region down together. Within a StatefulSet, it would stop a broker while another is down or still catching up.
//
// The chart calls Rollout.Hold before Helm changes the StatefulSets, and Rollout.Restart afterwards. A hold is the update
// strategy OnDelete, under which a pod is updated only when it is deleted. The chart does not set that field, so Helm leaves
// it alone, and helm upgrade --wait does not wait for the pods of a held StatefulSet.
//
// Restart takes one region at a time, and then ends its hold:
//
//   - Normally it replaces one pod at a time. It stops a working broker only while all others are ready, and all copies are
//     in sync.
//   - Brokers of different generations cannot share a cluster, and a new generation may convert its data for hours. If the
//     pods' generation changes, Restart drains the region, replaces all pods together, and waits for the failback.
//
// Pods that are down already do not wait for their region's turn, because the change may be their repair.
//
// All progress is stored in Kubernetes, so the next upgrade completes one that was interrupted.
package rollout
