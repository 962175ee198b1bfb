package admin

import "geomq/internal/admin/api"

// Status: the state of regions, nodes, logs, links and disks.
type (
	Backend             = api.Backend
	Certificate         = api.Certificate
	ClientStreams       = api.ClientStreams
	Configuration       = api.Configuration
	ConfirmState        = api.ConfirmState
	Confirmation        = api.Confirmation
	Copy                = api.Copy
	DigestQuery         = api.DigestQuery
	Disk                = api.Disk
	DiskState           = api.DiskState
	Drain               = api.Drain
	DrainRequest        = api.DrainRequest
	Drainer             = api.Drainer
	BrokerRemover       = api.BrokerRemover
	EvacuateRequest     = api.EvacuateRequest
	RemoveBrokerRequest = api.RemoveBrokerRequest
	Duplicate           = api.Duplicate
	Election            = api.Election
	EntryView           = api.EntryView
	Gateway             = api.Gateway
	MovedClients        = api.MovedClients
	Refusal             = api.Refusal
	Leaf                = api.Leaf
	LedgerCount         = api.LedgerCount
	Link                = api.Link
	LinkHolder          = api.LinkHolder
	LinkState           = api.LinkState
	Log                 = api.Log
	LogShower           = api.LogShower
	LogState            = api.LogState
	Node                = api.Node
	Opening             = api.Opening
	OriginHeartbeat     = api.OriginHeartbeat
	Region              = api.Region
	RegionState         = api.RegionState
	Role                = api.Role
	Scope               = api.Scope
	Scrub               = api.Scrub
	ScrubbedBlocks      = api.ScrubbedBlocks
	Setting             = api.Setting
	Status              = api.Status
	UniqueEntries       = api.UniqueEntries
	Unlisted            = api.Unlisted
	UnlistedClient      = api.UnlistedClient
	Witness             = api.Witness
)

// Constants of the types above.
const (
	APIVersion          = api.APIVersion
	ScopeLocal          = api.ScopeLocal
	ScopeAll            = api.ScopeAll
	RegionUp            = api.RegionUp
	RegionSlow          = api.RegionSlow
	RegionUnreachable   = api.RegionUnreachable
	RegionUnknown       = api.RegionUnknown
	RoleOrigin          = api.RoleOrigin
	RoleReplica         = api.RoleReplica
	LogOpen             = api.LogOpen
	LogWaiting          = api.LogWaiting
	LogOpening          = api.LogOpening
	LogFenced           = api.LogFenced
	LogClosed           = api.LogClosed
	LogRetired          = api.LogRetired
	LogMigrating        = api.LogMigrating
	LogHalted           = api.LogHalted
	LogConflict         = api.LogConflict
	SoleQueue           = api.SoleQueue
	DiskOK              = api.DiskOK
	DiskLow             = api.DiskLow
	DiskFull            = api.DiskFull
	DiskFailing         = api.DiskFailing
	DiskStalled         = api.DiskStalled
	LinkConnecting      = api.LinkConnecting
	LinkHandshake       = api.LinkHandshake
	LinkStreaming       = api.LinkStreaming
	LinkWaiting         = api.LinkWaiting
	LinkHalted          = api.LinkHalted
	LinkClosed          = api.LinkClosed
	LinkUnreachable     = api.LinkUnreachable
	LinkPaused          = api.LinkPaused
	LinkDiskFull        = api.LinkDiskFull
	ConfirmSynchronous  = api.ConfirmSynchronous
	ConfirmRefusing     = api.ConfirmRefusing
	ConfirmAsynchronous = api.ConfirmAsynchronous
	ConfirmUnknown      = api.ConfirmUnknown
)

// The assessment of loss and problems, and summaries of a Status.
type (
	Assessment       = api.Assessment
	Bottleneck       = api.Bottleneck
	Dashboard        = api.Dashboard
	DashboardLinks   = api.DashboardLinks
	DashboardRegion  = api.DashboardRegion
	Explanation      = api.Explanation
	LagCurve         = api.LagCurve
	LagHistory       = api.LagHistory
	LinkFlow         = api.LinkFlow
	LinkPath         = api.Path
	LogAssessment    = api.LogAssessment
	Problem          = api.Problem
	ProblemKind      = api.ProblemKind
	RPOZero          = api.RPOZero
	RegionAssessment = api.RegionAssessment
	Safety           = api.Safety
)

// Constants of the types above.
const (
	Safe                 = api.Safe
	Unsafe               = api.Unsafe
	Uncertain            = api.Uncertain
	ProblemLog           = api.ProblemLog
	ProblemLink          = api.ProblemLink
	ProblemDamage        = api.ProblemDamage
	ProblemGroup         = api.ProblemGroup
	ProblemMemory        = api.ProblemMemory
	ProblemDisk          = api.ProblemDisk
	ProblemRegion        = api.ProblemRegion
	ProblemCertificate   = api.ProblemCertificate
	ProblemLedger        = api.ProblemLedger
	ProblemConfiguration = api.ProblemConfiguration
	ProblemRisk          = api.ProblemRisk
	ProblemSubjects      = api.ProblemSubjects
	ProblemRefusing      = api.ProblemRefusing
	ProblemUnconfirmed   = api.ProblemUnconfirmed
	HeldByNothing        = api.HeldByNothing
	HeldByHalt           = api.HeldByHalt
	HeldByPause          = api.HeldByPause
	HeldByDisk           = api.HeldByDisk
	HeldBySilence        = api.HeldBySilence
	HeldByCap            = api.HeldByCap
	HeldBySession        = api.HeldBySession
	HeldBySink           = api.HeldBySink
	HeldByCredit         = api.HeldByCredit
	HeldByPath           = api.HeldByPath
	HeldBySource         = api.HeldBySource
	HeldByRegion         = api.HeldByRegion
)

// Queries of messages, events, the ledger and backups.
type (
	Archive             = api.Archive
	Attempt             = api.Attempt
	AuditService        = api.AuditService
	BackupDoneRequest   = api.BackupDoneRequest
	BackupHistory       = api.BackupHistory
	BackupSource        = api.BackupSource
	Connection          = api.Connection
	ConnectionLister    = api.ConnectionLister
	Connectivity        = api.Connectivity
	ConnectivityChecker = api.ConnectivityChecker
	Event               = api.Event
	EventCursor         = api.EventCursor
	EventPage           = api.EventPage
	EventQuery          = api.EventQuery
	LedgerEntry         = api.LedgerEntry
	LedgerPage          = api.LedgerPage
	LedgerQuery         = api.LedgerQuery
	LedgerRecord        = api.LedgerRecord
	Message             = api.Message
	MessagePage         = api.MessagePage
	MessageQuery        = api.MessageQuery
	MessageService      = api.MessageService
	OperationRecord     = api.OperationRecord
	Ports               = api.Ports
	PublishRequest      = api.PublishRequest
	Republished         = api.Republished
	Retention           = api.Retention
	SavedQuery          = api.SavedQuery
	TracePage           = api.TracePage
	TraceQuery          = api.TraceQuery
	TracedEntry         = api.TracedEntry
	TracedGroup         = api.TracedGroup
	TracedState         = api.TracedState
	Tracer              = api.Tracer
)

// Constants of the types above.
const (
	MaxPreview   = api.MaxPreview
	TracedDone   = api.TracedDone
	TracedOpen   = api.TracedOpen
	TracedPassed = api.TracedPassed
)

// Consumer groups, delayed messages and buckets.
type (
	AcceptGroupLossRequest = api.AcceptGroupLossRequest
	AdoptGroupRequest      = api.AdoptGroupRequest
	BacklogCounter         = api.BacklogCounter
	Bucket                 = api.Bucket
	BucketCopy             = api.BucketCopy
	BucketService          = api.BucketService
	BucketState            = api.BucketState
	CreateBucketRequest    = api.CreateBucketRequest
	CreateGroupRequest     = api.CreateGroupRequest
	DeadLetter             = api.DeadLetter
	DeadLetterDropper      = api.DeadLetterDropper
	DelayedList            = api.DelayedList
	DelayedMessage         = api.DelayedMessage
	DelayedService         = api.DelayedService
	DeleteBucketRequest    = api.DeleteBucketRequest
	DeleteGroupRequest     = api.DeleteGroupRequest
	DropDeadRequest        = api.DropDeadRequest
	DropDelayedRequest     = api.DropDelayedRequest
	Durable                = api.Durable
	DurableName            = api.DurableName
	DurableQuery           = api.DurableQuery
	Group                  = api.Group
	DowngradeGroupsRequest = api.DowngradeGroupsRequest
	GroupDowngrader        = api.GroupDowngrader
	GroupAdopter           = api.GroupAdopter
	GroupPart              = api.GroupPart
	GroupRecoverer         = api.GroupRecoverer
	GroupService           = api.GroupService
	LaterBacklog           = api.LaterBacklog
	Member                 = api.Member
	MemberLister           = api.MemberLister
	MoveBucketRequest      = api.MoveBucketRequest
	RepublishDeadRequest   = api.RepublishDeadRequest
	ResetGroupRequest      = api.ResetGroupRequest
	RetryDeadRequest       = api.RetryDeadRequest
	Waiting                = api.Waiting
)

// Constants of the types above.
const (
	BucketOpen       = api.BucketOpen
	BucketReadOnly   = api.BucketReadOnly
	BucketWaiting    = api.BucketWaiting
	ProtocolNATS     = api.ProtocolNATS
	ProtocolRocketMQ = api.ProtocolRocketMQ
)

// Operations on logs, links and regions.
type (
	AcceptGapRequest     = api.AcceptGapRequest
	Access               = api.Access
	AddRegionRequest     = api.AddRegionRequest
	AdmitRequest         = api.AdmitRequest
	DeleteRequest        = api.DeleteRequest
	DrainRegionRequest   = api.DrainRegionRequest
	DrillRequest         = api.DrillRequest
	FailbackRequest      = api.FailbackRequest
	FailoverRequest      = api.FailoverRequest
	LinkSetting          = api.LinkSetting
	LinkSettings         = api.LinkSettings
	MigrateRequest       = api.MigrateRequest
	Migration            = api.Migration
	Migrator             = api.Migrator
	Operation            = api.Operation
	Operator             = api.Operator
	Outcome              = api.Outcome
	PauseLinksRequest    = api.PauseLinksRequest
	PromoteRequest       = api.PromoteRequest
	Promoter             = api.Promoter
	PurgeRequest         = api.PurgeRequest
	QueueOperator        = api.QueueOperator
	QueuesRequest        = api.QueuesRequest
	RebalanceRequest     = api.RebalanceRequest
	RebuildRegionRequest = api.RebuildRegionRequest
	RemoveLogRequest     = api.RemoveLogRequest
	RemoveRegionRequest  = api.RemoveRegionRequest
	RepairRequest        = api.RepairRequest
	ReplicaOperator      = api.ReplicaOperator
	Report               = api.Report
	RepublishRequest     = api.RepublishRequest
	RetireRequest        = api.RetireRequest
	Retirer              = api.Retirer
	SetLinksRequest      = api.SetLinksRequest
	Step                 = api.Step
	StepState            = api.StepState
)

// Constants of the types above.
const (
	MaxDrillHold  = api.MaxDrillHold
	DrillHoldStep = api.DrillHoldStep
	StepPlanned   = api.StepPlanned
	StepRunning   = api.StepRunning
	StepDone      = api.StepDone
	StepFailed    = api.StepFailed
	LowestRate    = api.LowestRate
)

// Errors.
var (
	ErrNotFound   = api.ErrNotFound
	ErrNotReady   = api.ErrNotReady
	ErrBadRequest = api.ErrBadRequest
	ErrRefused    = api.ErrRefused
	ErrElsewhere  = api.ErrElsewhere
	ErrForbidden  = api.ErrForbidden
	ErrNoAnswer   = api.ErrNoAnswer
	ErrForeign    = api.ErrForeign
)
