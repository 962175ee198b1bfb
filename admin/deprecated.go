package admin

import (
	"context"
	"time"
)

// Deprecated: Use [Problem].
type Trouble = Problem

// Deprecated: Use [ProblemKind].
type TroubleKind = ProblemKind

// Deprecated: Use [ProblemCertificate].
const TroubleCertificate = ProblemCertificate

// Deprecated: Use [ProblemConfiguration].
const TroubleConfiguration = ProblemConfiguration

// Deprecated: Use [ProblemDamage].
const TroubleDamage = ProblemDamage

// Deprecated: Use [ProblemDisk].
const TroubleDisk = ProblemDisk

// Deprecated: Use [ProblemLedger].
const TroubleLedger = ProblemLedger

// Deprecated: Use [ProblemLink].
const TroubleLink = ProblemLink

// Deprecated: Use [ProblemLog].
const TroubleLog = ProblemLog

// Deprecated: Use [ProblemRegion].
const TroubleRegion = ProblemRegion

// Deprecated: Use [ProblemRisk].
const TroubleRisk = ProblemRisk

// Deprecated: Use [Duplicate].
type Twin = Duplicate

// Deprecated: Use [UnlistedClient].
type Visitor = UnlistedClient

// Deprecated: Use [OriginHeartbeat].
type OriginHeard = OriginHeartbeat

// Deprecated: Use [Dashboard].
type Desk = Dashboard

// Deprecated: Use [DashboardLinks].
type DeskCopy = DashboardLinks

// Deprecated: Use [DashboardRegion].
type DeskRegion = DashboardRegion

// Deprecated: Use [BucketService].
type BucketKeeper = BucketService

// Deprecated: Use [GroupService].
type GroupKeeper = GroupService

// Deprecated: Use [DelayedService].
type LaterKeeper = DelayedService

// Deprecated: Use [OrderService].
type OrderKeeper = OrderService

// Deprecated: Use [DelayedList].
type LaterList = DelayedList

// Deprecated: Use [DelayedMessage].
type LaterMessage = DelayedMessage

// Deprecated: Use [LinkUnreachable].
const LinkUnheard = LinkUnreachable

// Deprecated: Use [Migrator].
type Taker = Migrator

// Deprecated: Use [Migration].
type Taking = Migration

// Deprecated: Use [Assess].
func Judge(s Status) Assessment { return Assess(s) }

// Deprecated: Use [Assessment].
type Verdict = Assessment

// Deprecated: Use [RegionAssessment].
type RegionVerdict = RegionAssessment

// Deprecated: Use [LogAssessment].
type LogVerdict = LogAssessment

// Deprecated: Use [Assessment.Critical].
func (v *Assessment) Grave() bool { return v.Critical() }

// Deprecated: Use [Status.Dashboard].
func (s *Status) Desk() Dashboard { return s.Dashboard() }

// Deprecated: Use [Status.CriticalProblems].
func (s *Status) Waking() []Problem { return s.CriticalProblems() }

// Deprecated: Use [Bottleneck].
type Holding = Bottleneck

// Deprecated: Use [Link.Bottleneck].
func (l *Link) Holding(at time.Time) Bottleneck { return l.Bottleneck(at) }

// Deprecated: Use [UniqueEntries].
type Alone = UniqueEntries

// Deprecated: Use [Connectivity].
type Reached = Connectivity

// Deprecated: Use [ConnectivityChecker].
type Reacher = ConnectivityChecker

// Deprecated: Use [BackupSource].
type Saver = BackupSource

// Deprecated: Use [ClientStreams].
type OwnStreams = ClientStreams

// Deprecated: Use [LinkDiskFull].
const LinkNoRoom = LinkDiskFull

// Deprecated: Use [LogMigrating].
const LogTaking = LogMigrating

// Deprecated: Use [Client.Delayed].
func (c *Client) Later(ctx context.Context, name string, limit int) (list DelayedList, err error) {
	return c.Delayed(ctx, name, limit)
}
