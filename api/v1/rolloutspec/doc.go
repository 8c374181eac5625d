// Package rolloutspec declares the plan and the status of a firmware rollout.
// It has no state. The rollout service (package internal/features/firmware/rollout) and API clients share it.
package rolloutspec
