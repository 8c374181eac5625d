package v1

import "github.com/sluice-iot/sluice/api/v1/alertapi"

// The types of receivers.
const (
	ReceiverMail         = alertapi.ReceiverMail
	ReceiverSlack        = alertapi.ReceiverSlack
	ReceiverAlertmanager = alertapi.ReceiverAlertmanager
	ReceiverWebhook      = alertapi.ReceiverWebhook
)

// AlertMatcher selects alerts for a receiver or a silence. Every list that is not empty needs a matching pattern, in which
// * stands for any text.
type AlertMatcher = alertapi.AlertMatcher

// ReceiverSettings are the settings of a receiver that are not secret.
type ReceiverSettings = alertapi.ReceiverSettings

// ReceiverSecrets are write-only. When a receiver is replaced without any, it keeps its secrets, provided that type, server,
// TLS mode, CA and user name are unchanged.
type ReceiverSecrets = alertapi.ReceiverSecrets

// ReceiverRequest is the body of PUT /api/v1/receivers/{name}.
type ReceiverRequest = alertapi.ReceiverRequest

// Receiver describes a receiver without its secrets.
type Receiver = alertapi.Receiver

// ReceiverStatus covers the time since its node began to send notifications.
type ReceiverStatus = alertapi.ReceiverStatus

// Delivery is an attempt to notify a receiver.
type Delivery = alertapi.Delivery

// ReceiverList answers GET /api/v1/receivers.
type ReceiverList = alertapi.ReceiverList

// ReceiverTest answers POST /api/v1/receivers/{name}/test.
type ReceiverTest = alertapi.ReceiverTest

// SilenceRequest is the body of POST /api/v1/silences. It needs either Duration or Ends.
type SilenceRequest = alertapi.SilenceRequest

// Silence holds back the notifications of matching alerts for a time.
type Silence = alertapi.Silence

// SilenceList answers GET /api/v1/silences.
type SilenceList = alertapi.SilenceList

// Acknowledgement says who is handling an anomaly.
type Acknowledgement = alertapi.Acknowledgement
