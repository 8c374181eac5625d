package v1

// QuarantineReplay is the response of POST /api/v1/quarantine/replay.
type QuarantineReplay struct {
	Replayed int             `json:"replayed" doc:"messages that were stored and have left the quarantine"`
	Kept     int             `json:"kept" doc:"messages that stay in quarantine, wholly or in part"`
	Errors   []ReplayFailure `json:"errors" nullable:"false" doc:"the first 20 of the kept messages"`
	Next     string          `json:"next,omitempty" doc:"cursor for the remaining messages; absent if there are none"`
}

// ReplayFailure says why a message stays in quarantine.
type ReplayFailure struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}
