package remoting

// Request codes.
const (
	SendMessage      = 10
	PullMessage      = 11
	QueryOffset      = 14
	UpdateOffset     = 15
	UpdateTopic      = 17
	SearchOffset     = 29
	MaxOffset        = 30
	MinOffset        = 31
	Heartbeat        = 34
	Unregister       = 35
	SendBack         = 36
	EndTransaction   = 37
	ConsumerList     = 38
	CheckTransaction = 39 // to the client
	ConsumersChanged = 40 // to the client
	LockQueues       = 41
	UnlockQueues     = 42
	CheckConfig      = 46
	Route            = 105
	ClusterInfo      = 106
	TopicList        = 206
	ConsumeStats     = 208
	SendMessageV2    = 310
	SendBatch        = 320
	SendReply        = 324
	SendReplyV2      = 325
	PushReply        = 326 // to the client
	LitePull         = 361
	RecallMessage    = 370
	QueryAssignment  = 400

	// Only operators' tools send these.
	QueryMessage       = 12
	BrokerStatus       = 28
	ViewMessage        = 33
	DeleteSetting      = 102
	UpdateGroup        = 200
	TopicStats         = 202
	ConsumerConnection = 203
	DeleteGroup        = 207
	DeleteTopic        = 215
	DeleteRoute        = 216
	ResetOffset        = 222
	GroupsOfTopic      = 300
	BrokerRates        = 315
	TopicConfig        = 351
)

// Response codes. Producers retry at another broker after SystemError, Unavailable, NoPermission and NoTopic.
const (
	Success        = 0
	SystemError    = 1
	Unsupported    = 3
	IllegalMessage = 13
	Unavailable    = 14
	NoPermission   = 16
	NoTopic        = 17
	NoNewMessage   = 19
	NoOffset       = 22
	InvalidFilter  = 23
	NoSubscription = 24
	NoGroup        = 26
	NoConsumer     = 206
	// NoMatch is the response to a search without results.
	NoMatch = 22
)

// Bits of Command.Flag.
const (
	FlagResponse = 1
	FlagOneway   = 2
)
