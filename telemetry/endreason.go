package telemetry

// EndReason says why an alert has closed. It is recorded from feature level 20.
type EndReason string

// The reasons for which a change of the settings closes an alert. The device may still have its fault.
const (
	EndRuleDeleted EndReason = "rule_deleted"
	EndRuleChanged EndReason = "rule_changed"
	EndUnselected  EndReason = "unselected"
)

// The reasons for which a detector closes an anomaly.
const (
	EndRecovered EndReason = "recovered"
	EndNewNormal EndReason = "new_normal"
	EndReplaced  EndReason = "replaced"
)

// Withdrawal describes an end that is no recovery, and returns "" for any other.
func (r EndReason) Withdrawal() string {
	switch r {
	case EndRuleDeleted:
		return "its rule was deleted"
	case EndRuleChanged:
		return "its rule was changed"
	case EndNewNormal:
		return "the condition persists, and the detector now expects it"
	case EndReplaced:
		return "a new anomaly of the device continues it"
	case EndUnselected:
		return "its rule no longer selects the device"
	}
	return ""
}

// WithdrawalOf is Withdrawal for an alert that an operator may have marked as normal.
func (r EndReason) WithdrawalOf(markedNormal bool) string {
	if r == EndNewNormal && markedNormal {
		return "an operator has marked it as normal"
	}
	return r.Withdrawal()
}
