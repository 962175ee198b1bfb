// Package ledgers reads the ledgers of orphaned entries in a deployment, and plans their republication, for geomq ledger.
//
// The nodes of a region either share one ledger or each have their own, and only their responses tell which. [Locate]
// therefore returns a [Set] of candidates. Its methods report the ledgers that they could not read, so that an
// unreachable ledger is not mistaken for an empty one.
//
// Several ledgers may hold the same entry. A [Plan] publishes it from one of them, and then marks it as republished in
// the others. If that is interrupted, a new Plan adds the missing marks. [PlanDiscard] closes records without a publish.
package ledgers
