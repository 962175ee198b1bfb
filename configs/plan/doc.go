// Package plan calculates what a deployment needs: bandwidth, disks, retention and settings of links, and
// what a lost region would take.
//
//	p, err := plan.New(plan.Load{Rate: 5000, Size: 1024, Regions: 3, Writers: 3, …})
//
// # The figures
//
// Whatever geomq itself decides, such as how well links compress, is taken from measurements; each stands
// beside its constant with where it comes from. Results are for real events of about 440 bytes on a machine of
// two cores, and estimates for others: a deployment is measured by "geomq link show" and "geomq bench".
//
// # Failure
//
// New touches nothing. Its error wraps ErrLoad and names all that is wrong.
package plan
