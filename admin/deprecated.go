package admin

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
