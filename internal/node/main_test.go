package node_test

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) {
	// One test for each feature. The others run with -tags deployment.
	parallel.Sample(
		"TestLogsReplicateAtSameOffsets",
		"TestApplicationsConsumeInCluster",
		"TestSlaveTakesOverAfterCleanShutdown",
		"TestOriginRecoversFromOldDisk",
		"TestHoleInAllHoldersIsKept",
		"TestScrubReplacesCorruptEntry",
		"TestAutomaticFailoverAndFailback",
		"TestDrainAndFailback",
		"TestAddAndRemoveRegion",
		"TestEmbeddedGatewayServesClientsAndMetrics",
		"TestApplicationsConsumeAllRegions",
		"TestSavedSequenceResumesInAnyRegion",
		"TestGroupFailoverAndFailback",
		"TestDeadLetters",
		"TestOrphansOfASlaveAreRepublished",
		"TestDelayedMessagesAndTransactions",
		"TestBucketIsConsistentAcrossRegions",
		"TestOtherRegionsConfirmMessage",
		"TestConfirmedLog",
		"TestQueueCountChangePreservesKeyOrder",
		"TestViewHasEachKeyOnce",
		"TestBroadcastReachesEachSubscriberOnce",
		"TestRocketMQRedeliversUncommittedMessages",
		"TestStreamMigration",
		"TestLostDiskFailsStatusUntilAccepted",
		"TestPurge",
		"TestPauseLinks",
		"TestReloadAppliesConfiguration",
		"TestUsersFileReload",
	)
	parallel.Run(m, parallel.All)
}
