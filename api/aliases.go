package api

import v1 "github.com/sluice-iot/sluice/api/v1"

// These types are declared in api/v1, so that API clients need not import this package.

type (
	// Anomaly is [v1.Anomaly].
	Anomaly = v1.Anomaly
	// AnomalyList is [v1.AnomalyList].
	AnomalyList = v1.AnomalyList
	// AuditCheck is [v1.AuditCheck].
	AuditCheck = v1.AuditCheck
	// AuditLimits is [v1.AuditLimits].
	AuditLimits = v1.AuditLimits
	// AuditReplica is [v1.AuditReplica].
	AuditReplica = v1.AuditReplica
	// AuthorityInfo is [v1.AuthorityInfo].
	AuthorityInfo = v1.AuthorityInfo
	// AuthorityRequest is [v1.AuthorityRequest].
	AuthorityRequest = v1.AuthorityRequest
	// BatchPublish is [v1.BatchPublish].
	BatchPublish = v1.BatchPublish
	// Bucket is [v1.Bucket].
	Bucket = v1.Bucket
	// BucketList is [v1.BucketList].
	BucketList = v1.BucketList
	// CertificateOwner is [v1.CertificateOwner].
	CertificateOwner = v1.CertificateOwner
	// CertificateRequest is [v1.CertificateRequest].
	CertificateRequest = v1.CertificateRequest
	// Change is [v1.Change].
	Change = v1.Change
	// ChangeList is [v1.ChangeList].
	ChangeList = v1.ChangeList
	// ChangeRequest is [v1.ChangeRequest].
	ChangeRequest = v1.ChangeRequest
	// Claim is [v1.Claim].
	Claim = v1.Claim
	// ClaimList is [v1.ClaimList].
	ClaimList = v1.ClaimList
	// ClaimRequest is [v1.ClaimRequest].
	ClaimRequest = v1.ClaimRequest
	// Cleared is [v1.Cleared].
	Cleared = v1.Cleared
	// Command is [v1.Command].
	Command = v1.Command
	// CommandContent is [v1.CommandContent].
	CommandContent = v1.CommandContent
	// CommandList is [v1.CommandList].
	CommandList = v1.CommandList
	// CommandRefusal is [v1.CommandRefusal].
	CommandRefusal = v1.CommandRefusal
	// CommandRequest is [v1.CommandRequest].
	CommandRequest = v1.CommandRequest
	// Counts is [v1.Counts].
	Counts = v1.Counts
	// CreatedJob is [v1.CreatedJob].
	CreatedJob = v1.CreatedJob
	// Credential is [v1.Credential].
	Credential = v1.Credential
	// CredentialList is [v1.CredentialList].
	CredentialList = v1.CredentialList
	// Damage is [v1.Damage].
	Damage = v1.Damage
	// DeadLetter is [v1.DeadLetter].
	DeadLetter = v1.DeadLetter
	// DeadLetterList is [v1.DeadLetterList].
	DeadLetterList = v1.DeadLetterList
	// Deletion is [v1.Deletion].
	Deletion = v1.Deletion
	// DeletionList is [v1.DeletionList].
	DeletionList = v1.DeletionList
	// Device is [v1.Device].
	Device = v1.Device
	// DeviceAttributes is [v1.DeviceAttributes].
	DeviceAttributes = v1.DeviceAttributes
	// DeviceAuthority is [v1.DeviceAuthority].
	DeviceAuthority = v1.DeviceAuthority
	// DeviceAuthorityList is [v1.DeviceAuthorityList].
	DeviceAuthorityList = v1.DeviceAuthorityList
	// DeviceAuthorityRequest is [v1.DeviceAuthorityRequest].
	DeviceAuthorityRequest = v1.DeviceAuthorityRequest
	// DeviceBucket is [v1.DeviceBucket].
	DeviceBucket = v1.DeviceBucket
	// DeviceBucketList is [v1.DeviceBucketList].
	DeviceBucketList = v1.DeviceBucketList
	// DeviceCount is [v1.DeviceCount].
	DeviceCount = v1.DeviceCount
	// DeviceCredentials is [v1.DeviceCredentials].
	DeviceCredentials = v1.DeviceCredentials
	// DeviceHealth is [v1.DeviceHealth].
	DeviceHealth = v1.DeviceHealth
	// DeviceList is [v1.DeviceList].
	DeviceList = v1.DeviceList
	// DeviceLogins is [v1.DeviceLogins].
	DeviceLogins = v1.DeviceLogins
	// DeviceReading is [v1.DeviceReading].
	DeviceReading = v1.DeviceReading
	// DeviceReadingList is [v1.DeviceReadingList].
	DeviceReadingList = v1.DeviceReadingList
	// Disconnected is [v1.Disconnected].
	Disconnected = v1.Disconnected
	// EventKind is [v1.EventKind].
	EventKind = v1.EventKind
	// ExpectedList is [v1.ExpectedList].
	ExpectedList = v1.ExpectedList
	// ExpectedReading is [v1.ExpectedReading].
	ExpectedReading = v1.ExpectedReading
	// Finding is [v1.Finding].
	Finding = v1.Finding
	// FindingResult is [v1.FindingResult].
	FindingResult = v1.FindingResult
	// FindingResults is [v1.FindingResults].
	FindingResults = v1.FindingResults
	// FirmwareArtefact is [v1.FirmwareArtefact].
	FirmwareArtefact = v1.FirmwareArtefact
	// FirmwareKey is [v1.FirmwareKey].
	FirmwareKey = v1.FirmwareKey
	// FirmwareKeyList is [v1.FirmwareKeyList].
	FirmwareKeyList = v1.FirmwareKeyList
	// FirmwareList is [v1.FirmwareList].
	FirmwareList = v1.FirmwareList
	// FleetChange is [v1.FleetChange].
	FleetChange = v1.FleetChange
	// FleetCommand is [v1.FleetCommand].
	FleetCommand = v1.FleetCommand
	// FleetCommandRequest is [v1.FleetCommandRequest].
	FleetCommandRequest = v1.FleetCommandRequest
	// Float is [v1.Float].
	Float = v1.Float
	// Gauge is [v1.Gauge].
	Gauge = v1.Gauge
	// Group is [v1.Group].
	Group = v1.Group
	// GroupList is [v1.GroupList].
	GroupList = v1.GroupList
	// Health is [v1.Health].
	Health = v1.Health
	// HealthList is [v1.HealthList].
	HealthList = v1.HealthList
	// HealthRule is [v1.HealthRule].
	HealthRule = v1.HealthRule
	// HealthRuleList is [v1.HealthRuleList].
	HealthRuleList = v1.HealthRuleList
	// HealthRuleRequest is [v1.HealthRuleRequest].
	HealthRuleRequest = v1.HealthRuleRequest
	// HotDevice is [v1.HotDevice].
	HotDevice = v1.HotDevice
	// InitRequest is [v1.InitRequest].
	InitRequest = v1.InitRequest
	// Invitation is [v1.Invitation].
	Invitation = v1.Invitation
	// InvitationRequest is [v1.InvitationRequest].
	InvitationRequest = v1.InvitationRequest
	// Issuer is [v1.Issuer].
	Issuer = v1.Issuer
	// JobExecution is [v1.JobExecution].
	JobExecution = v1.JobExecution
	// JobExecutionList is [v1.JobExecutionList].
	JobExecutionList = v1.JobExecutionList
	// JobList is [v1.JobList].
	JobList = v1.JobList
	// Latency is [v1.Latency].
	Latency = v1.Latency
	// LeaveRequest is [v1.LeaveRequest].
	LeaveRequest = v1.LeaveRequest
	// Ledger is [v1.Ledger].
	Ledger = v1.Ledger
	// LedgerCounts is [v1.LedgerCounts].
	LedgerCounts = v1.LedgerCounts
	// LineError is [v1.LineError].
	LineError = v1.LineError
	// Live is [v1.Live].
	Live = v1.Live
	// LiveNode is [v1.LiveNode].
	LiveNode = v1.LiveNode
	// LiveShard is [v1.LiveShard].
	LiveShard = v1.LiveShard
	// LogChange is [v1.LogChange].
	LogChange = v1.LogChange
	// LogLevel is [v1.LogLevel].
	LogLevel = v1.LogLevel
	// LogLevels is [v1.LogLevels].
	LogLevels = v1.LogLevels
	// LoginRefusal is [v1.LoginRefusal].
	LoginRefusal = v1.LoginRefusal
	// LoginRefusalList is [v1.LoginRefusalList].
	LoginRefusalList = v1.LoginRefusalList
	// LoginsRequest is [v1.LoginsRequest].
	LoginsRequest = v1.LoginsRequest
	// MQTTClient is [v1.MQTTClient].
	MQTTClient = v1.MQTTClient
	// MQTTClientList is [v1.MQTTClientList].
	MQTTClientList = v1.MQTTClientList
	// MQTTSubscription is [v1.MQTTSubscription].
	MQTTSubscription = v1.MQTTSubscription
	// MQTTWill is [v1.MQTTWill].
	MQTTWill = v1.MQTTWill
	// Mapping is [v1.Mapping].
	Mapping = v1.Mapping
	// MembersRequest is [v1.MembersRequest].
	MembersRequest = v1.MembersRequest
	// Move is [v1.Move].
	Move = v1.Move
	// NewClaim is [v1.NewClaim].
	NewClaim = v1.NewClaim
	// NewToken is [v1.NewToken].
	NewToken = v1.NewToken
	// Node is [v1.Node].
	Node = v1.Node
	// NodeLoad is [v1.NodeLoad].
	NodeLoad = v1.NodeLoad
	// OwnAuthority is [v1.OwnAuthority].
	OwnAuthority = v1.OwnAuthority
	// PlannedMove is [v1.PlannedMove].
	PlannedMove = v1.PlannedMove
	// Policy is [v1.Policy].
	Policy = v1.Policy
	// PolicyList is [v1.PolicyList].
	PolicyList = v1.PolicyList
	// Problem is [v1.Problem].
	Problem = v1.Problem
	// PublishAck is [v1.PublishAck].
	PublishAck = v1.PublishAck
	// PublishAcks is [v1.PublishAcks].
	PublishAcks = v1.PublishAcks
	// PublishBatch is [v1.PublishBatch].
	PublishBatch = v1.PublishBatch
	// QuarantineList is [v1.QuarantineList].
	QuarantineList = v1.QuarantineList
	// Quarantined is [v1.Quarantined].
	Quarantined = v1.Quarantined
	// Reading is [v1.Reading].
	Reading = v1.Reading
	// ReadingList is [v1.ReadingList].
	ReadingList = v1.ReadingList
	// Rebalance is [v1.Rebalance].
	Rebalance = v1.Rebalance
	// RebalanceQuery is [v1.RebalanceQuery].
	RebalanceQuery = v1.RebalanceQuery
	// Refusal is [v1.Refusal].
	Refusal = v1.Refusal
	// RefusalList is [v1.RefusalList].
	RefusalList = v1.RefusalList
	// RegisterAnswer is [v1.RegisterAnswer].
	RegisterAnswer = v1.RegisterAnswer
	// RegisterRequest is [v1.RegisterRequest].
	RegisterRequest = v1.RegisterRequest
	// Registered is [v1.Registered].
	Registered = v1.Registered
	// Registration is [v1.Registration].
	Registration = v1.Registration
	// ReplacementRequest is [v1.ReplacementRequest].
	ReplacementRequest = v1.ReplacementRequest
	// Replica is [v1.Replica].
	Replica = v1.Replica
	// ReplicasRequest is [v1.ReplicasRequest].
	ReplicasRequest = v1.ReplicasRequest
	// Resize is [v1.Resize].
	Resize = v1.Resize
	// ResizePlan is [v1.ResizePlan].
	ResizePlan = v1.ResizePlan
	// ResizeRequest is [v1.ResizeRequest].
	ResizeRequest = v1.ResizeRequest
	// RetainedList is [v1.RetainedList].
	RetainedList = v1.RetainedList
	// RetainedMessage is [v1.RetainedMessage].
	RetainedMessage = v1.RetainedMessage
	// Revocations is [v1.Revocations].
	Revocations = v1.Revocations
	// RolloutList is [v1.RolloutList].
	RolloutList = v1.RolloutList
	// SensorRange is [v1.SensorRange].
	SensorRange = v1.SensorRange
	// SentFleetCommand is [v1.SentFleetCommand].
	SentFleetCommand = v1.SentFleetCommand
	// ShadowList is [v1.ShadowList].
	ShadowList = v1.ShadowList
	// Shard is [v1.Shard].
	Shard = v1.Shard
	// ShardBehind is [v1.ShardBehind].
	ShardBehind = v1.ShardBehind
	// ShardContent is [v1.ShardContent].
	ShardContent = v1.ShardContent
	// ShardLedger is [v1.ShardLedger].
	ShardLedger = v1.ShardLedger
	// Sharding is [v1.Sharding].
	Sharding = v1.Sharding
	// Share is [v1.Share].
	Share = v1.Share
	// Shed is [v1.Shed].
	Shed = v1.Shed
	// StateCounts is [v1.StateCounts].
	StateCounts = v1.StateCounts
	// StateRequest is [v1.StateRequest].
	StateRequest = v1.StateRequest
	// StatesRequest is [v1.StatesRequest].
	StatesRequest = v1.StatesRequest
	// Status is [v1.Status].
	Status = v1.Status
	// Template is [v1.Template].
	Template = v1.Template
	// TemplateList is [v1.TemplateList].
	TemplateList = v1.TemplateList
	// Time is [v1.Time].
	Time = v1.Time
	// Token is [v1.Token].
	Token = v1.Token
	// TokenList is [v1.TokenList].
	TokenList = v1.TokenList
	// TokenRequest is [v1.TokenRequest].
	TokenRequest = v1.TokenRequest
	// Trace is [v1.Trace].
	Trace = v1.Trace
	// TracedMessage is [v1.TracedMessage].
	TracedMessage = v1.TracedMessage
	// TracedNode is [v1.TracedNode].
	TracedNode = v1.TracedNode
	// TracedRefusal is [v1.TracedRefusal].
	TracedRefusal = v1.TracedRefusal
	// TracedSteps is [v1.TracedSteps].
	TracedSteps = v1.TracedSteps
	// Traffic is [v1.Traffic].
	Traffic = v1.Traffic
	// Upgrade is [v1.Upgrade].
	Upgrade = v1.Upgrade
	// Upgraded is [v1.Upgraded].
	Upgraded = v1.Upgraded
	// WatchSettings is [v1.WatchSettings].
	WatchSettings = v1.WatchSettings
)

// Constants declared in api/v1, so that API clients need not import this package.
const (
	ClientsLimitMax       = v1.ClientsLimitMax
	CommandWaitMax        = v1.CommandWaitMax
	CommandsLimitMax      = v1.CommandsLimitMax
	DevicesMax            = v1.DevicesMax
	EventChanged          = v1.EventChanged
	EventClosed           = v1.EventClosed
	EventGap              = v1.EventGap
	EventOpened           = v1.EventOpened
	ExpectedLimitMax      = v1.ExpectedLimitMax
	FindingChanged        = v1.FindingChanged
	FindingClosed         = v1.FindingClosed
	FindingNormal         = v1.FindingNormal
	FindingOpened         = v1.FindingOpened
	FindingRefused        = v1.FindingRefused
	FindingRepeated       = v1.FindingRepeated
	FindingSuppressed     = v1.FindingSuppressed
	FindingsMax           = v1.FindingsMax
	HotDevicesMax         = v1.HotDevicesMax
	JobExecutionsLimitMax = v1.JobExecutionsLimitMax
	JobsLimitMax          = v1.JobsLimitMax
	MoveMoving            = v1.MoveMoving
	MovePlanned           = v1.MovePlanned
	MoveWaiting           = v1.MoveWaiting
	NodeAlive             = v1.NodeAlive
	NodeDead              = v1.NodeDead
	NodeDraining          = v1.NodeDraining
	NodeSuspect           = v1.NodeSuspect
	ProblemContentType    = v1.ProblemContentType
	QuarantineLimitMax    = v1.QuarantineLimitMax
	ReadingsLimitDefault  = v1.ReadingsLimitDefault
	ReadingsLimitMax      = v1.ReadingsLimitMax
	RegistrationsMax      = v1.RegistrationsMax
	RetainedLimitMax      = v1.RetainedLimitMax
	RoleLeader            = v1.RoleLeader
	RoleNonvoter          = v1.RoleNonvoter
	RoleVoter             = v1.RoleVoter
	ShedMax               = v1.ShedMax
	TraceCommitted        = v1.TraceCommitted
	TraceDeadLetter       = v1.TraceDeadLetter
	TraceDuplicate        = v1.TraceDuplicate
	TraceLimitDefault     = v1.TraceLimitDefault
	TraceLimitMax         = v1.TraceLimitMax
	TraceQuarantined      = v1.TraceQuarantined
	TraceStored           = v1.TraceStored
	TraceUnknown          = v1.TraceUnknown
	TraceWaiting          = v1.TraceWaiting
	UpgradePending        = v1.UpgradePending
	UpgradeRolling        = v1.UpgradeRolling
)

// Errors declared in api/v1, so that API clients need not import this package.
var (
	ErrConflict     = v1.ErrConflict
	ErrInvalid      = v1.ErrInvalid
	ErrNotFound     = v1.ErrNotFound
	ErrPrecondition = v1.ErrPrecondition
	ErrUnavailable  = v1.ErrUnavailable
)

// Aggregates calls [v1.Aggregates].
func Aggregates() []string { return v1.Aggregates() }

// NewCommandID calls [v1.NewCommandID].
func NewCommandID() string { return v1.NewCommandID() }

// ParseTime calls [v1.ParseTime].
func ParseTime(s string) (Time, error) { return v1.ParseTime(s) }
