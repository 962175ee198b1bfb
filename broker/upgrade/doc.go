// Package upgrade converts the data directories of releases up to 0.5.0, which stored logs in JetStream. A broker does that before it
// starts its server:
//
//	if pending, _ := upgrade.Pending(data); pending {
//		err = upgrade.Convert(ctx, cfg, host)
//	}
//	err = upgrade.RemoveFiles(data)
//	// start JetStream
//	err = upgrade.Finish(ctx, data, api)
//
// Each broker reads its own files with package filestore. The brokers exchange what they have found, and each imports the streams
// of which it has the best copy. The others fill in its damage, and what no copy has stays damage. Consumers become cursors.
// Package patches corrects the entries that the earlier release could not repair. Clients' own streams stay with JetStream.
//
// The old streams are removed only after all brokers have imported and verified theirs, and one that was not imported is set aside
// instead. Until a broker is prepared for that, the earlier release can run in its directory again. directory.go has the states of a
// directory, and rounds.go those of a region.
package upgrade
