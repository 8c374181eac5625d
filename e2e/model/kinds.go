package model

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// kind is one kind of state that the model follows.
type kind struct {
	name string
	// write makes one change and records it in the model; nil if actions or other kinds do that.
	write func(w *writer, ctx context.Context) error
	// api adds all items of the kind that the API shows; nil if only SQL shows them.
	api func(r *run, ctx context.Context, cl *client.Client, into observed) error
	// sql does the same for the database; nil if the kind has no table. Items with a table have the value present.
	sql          func(ctx context.Context, conn *pgx.Conn, into observed) error
	linearizable bool // every successful answer of the API includes all acknowledged writes
	needsSQL     bool // the embedded store does not have the kind
}

var kinds = []kind{
	{name: readingKind, write: (*writer).writeReadings, api: (*run).readReadings, sql: selectReadings, linearizable: true},
	{name: stateKind, write: (*writer).writeState, api: (*run).readStates, linearizable: true},
	{name: ruleKind, api: (*run).readRuleAlerts},
	{name: lastingKind, api: (*run).readTankAlerts},
	{name: letterKind, write: (*writer).writeLetter, api: (*run).readLetters, sql: selectLetters, needsSQL: true},
	{name: anomalyKind, write: (*writer).writeAnomaly, api: (*run).readAnomalies, sql: selectAnomalies},
	{name: ackKind, api: (*run).readAcknowledged},
	{name: credentialKind, write: (*writer).writeCredential, api: (*run).readCredentials, linearizable: true},
	{name: shadowKind, write: (*writer).writeShadow, api: (*run).readShadows, linearizable: true},
	{name: retainedKind, write: (*writer).writeRetained, api: (*run).readRetained, linearizable: true},
	{name: jobKind, write: (*writer).writeJob, api: (*run).readJobs},
	{name: deletionKind, api: (*run).readDeletions},
	{name: feedKind, write: (*writer).followFeed},
	{name: trainedKind, write: (*writer).writeTrainedInput},
	{name: siteKind, write: (*writer).writeThroughSite, api: (*run).readSite},
	{name: agedKind, api: (*run).readAged, sql: selectAged},
	{name: sourceKind, write: (*writer).writeToSource},
	{name: moveKind, write: (*writer).writeMove, api: (*run).readMoves},
	{name: departedKind, write: (*writer).writeDeparted, api: (*run).readDeparted},
	{name: accessKind, write: (*writer).writeAccess, api: (*run).readAccess},
	{name: sensorKind, write: (*writer).writeSensor, api: (*run).readSensors},
	{name: endpointKind, write: (*writer).writeEndpoint, api: (*run).readEndpoint},
	{name: endAfterKind, write: (*writer).writeEndAfter, api: (*run).readEndAfter},
	{name: cleanupKind, write: (*writer).writeCleanup, api: (*run).readCleanup},
	{name: wideViewKind, write: (*writer).writeWideView, api: (*run).readWideViews, needsSQL: true},
	{name: restraintKind, write: (*writer).writeRestraints, api: (*run).readRestraints},
	{name: teamKind, write: (*writer).writeTeam, api: (*run).readTeam},
	{name: bridgeKind, write: (*writer).writeThroughBridge, api: (*run).readBridged, linearizable: true},
}

// kindsOf returns the kinds that a store has.
func kindsOf(postgres bool) []kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return k.needsSQL && !postgres })
}

// hasTable reports whether a database stores the kind of a key, or the readings that reveal it.
func hasTable(k key) bool {
	if k.kind == moveKind || k.kind == departedKind {
		return true
	}
	return slices.ContainsFunc(kinds, func(x kind) bool { return x.name == k.kind && x.sql != nil })
}

// each calls do for the elements of a list. A list that is not found is empty.
func each[T any](list iter.Seq2[T, error], do func(T)) error {
	for x, err := range list {
		if errors.Is(err, v1.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		do(x)
	}
	return nil
}
