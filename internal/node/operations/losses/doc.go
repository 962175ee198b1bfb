// Package losses reports that acknowledged messages may have been lost, until an operator accepts that.
//
// A report is an event with the payload control.PossibleLoss, in the control log of the region that had the loss. Recovery
// writes one for a new epoch, and CheckClientStreams for the streams that only one broker stores. An acceptance is a
// control.LossAccepted event in the control log of any region, whose key identifies one report.
//
// Every node reads all control logs at each start, and these records never expire. A report is therefore visible in all
// regions, also while its own is down, and survives the loss of any disk once it has been replicated.
//
// Losses presents the reports of one region at about one time as an incident, with the offsets that its epochs have skipped. The
// control.LogRepublished records say which of their messages have returned.
//
// All methods are safe for concurrent use.
package losses
