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

// Deprecated: Use [AuditService].
type OrderKeeper = AuditService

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

// Deprecated: Use [Bottleneck].
type Holding = Bottleneck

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

// Deprecated: Use [Operation].
type Order = Operation

// Deprecated: Use [OperationRecord].
type OrderRecord = OperationRecord

// Deprecated: Use [DrainRequest].
type DrainOrder = DrainRequest

// Deprecated: Use [CreateBucketRequest].
type CreateBucketOrder = CreateBucketRequest

// Deprecated: Use [DeleteBucketRequest].
type DeleteBucketOrder = DeleteBucketRequest

// Deprecated: Use [MoveBucketRequest].
type MoveBucketOrder = MoveBucketRequest

// Deprecated: Use [DropDelayedRequest].
type DropLaterOrder = DropDelayedRequest

// Deprecated: Use [CreateGroupRequest].
type CreateGroupOrder = CreateGroupRequest

// Deprecated: Use [DeleteGroupRequest].
type DeleteGroupOrder = DeleteGroupRequest

// Deprecated: Use [ResetGroupRequest].
type ResetGroupOrder = ResetGroupRequest

// Deprecated: Use [RepublishDeadRequest].
type RepublishDeadOrder = RepublishDeadRequest

// Deprecated: Use [PurgeRequest].
type PurgeOrder = PurgeRequest

// Deprecated: Use [DeleteRequest].
type DeleteOrder = DeleteRequest

// Deprecated: Use [RepairRequest].
type RepairOrder = RepairRequest

// Deprecated: Use [AcceptGapRequest].
type AcceptGapOrder = AcceptGapRequest

// Deprecated: Use [AdmitRequest].
type AdmitOrder = AdmitRequest

// Deprecated: Use [RebalanceRequest].
type EvenOrder = RebalanceRequest

// Deprecated: Use [RepublishRequest].
type RepublishOrder = RepublishRequest

// Deprecated: Use [DrainRegionRequest].
type DrainRegionOrder = DrainRegionRequest

// Deprecated: Use [RebuildRegionRequest].
type RebuildRegionOrder = RebuildRegionRequest

// Deprecated: Use [AddRegionRequest].
type AddRegionOrder = AddRegionRequest

// Deprecated: Use [RemoveRegionRequest].
type RemoveRegionOrder = RemoveRegionRequest

// Deprecated: Use [FailoverRequest].
type FailoverOrder = FailoverRequest

// Deprecated: Use [FailbackRequest].
type FailbackOrder = FailbackRequest

// Deprecated: Use [MigrateRequest].
type TakeOrder = MigrateRequest

// Deprecated: Use [PauseLinksRequest].
type PauseLinksOrder = PauseLinksRequest

// Deprecated: Use [PromoteRequest].
type PromoteOrder = PromoteRequest

// Deprecated: Use [QueuesRequest].
type QueuesOrder = QueuesRequest

// Deprecated: Use [RetireRequest].
type RetireOrder = RetireRequest

// Deprecated: Use [RemoveLogRequest].
type RemoveLogOrder = RemoveLogRequest

// Deprecated: Use [SetLinksRequest].
type SetLinksOrder = SetLinksRequest
