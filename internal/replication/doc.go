// Package replication keeps a node's copies of logs identical to what their origins wrote.
//
//	manager := replication.New(replication.Deps{…})
//	copy := manager.Copy(log)
//	go copy.Scrub(ctx)  // for each log, while this node leads it
//	go copy.Follow(ctx) // for each log that a link replicates
//
// A replica only grows at its end, through its link (package mirror). Any other defect therefore has one repair: the
// replica is rebuilt from another holder, after the entries that only this region has were saved in the ledger. The
// need for a repair is detected by:
//
//   - a search for missing offsets in the middle of the replica after a power cut (autoRepair);
//   - a Scrubber, which re-reads sealed blocks and fetches a patch for a corrupt one;
//   - the verification of seals, which halts the link;
//   - an operator, who requests a repair or accepts that offsets are lost.
//
// A copy is never rebuilt while its link or Scrubber is running (see Copy.Pause), from a holder that is missing local
// entries, or from one that is being rebuilt itself. If the correct copy cannot be determined automatically, the link
// stays halted and reports why.
//
// The package is safe for concurrent use. A repair that a crash interrupts starts again, because the shutdown marker
// keeps a copy unclean until it was found to be complete.
package replication
