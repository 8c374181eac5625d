// Package sentry reports the errors and crashes of a process to Sentry, or to a server that speaks its protocol.
//
// Errors are the lines of the log of level ERROR. A crash is whatever makes the Go runtime end the process: a panic in any
// goroutine, also of a library, or a fatal error. No code of ours runs then, so the runtime writes its report to a
// file (debug.SetCrashOutput), and the next start sends it.
//
// A [Reporter] owns a bounded queue and two files. Report never blocks. Secrets of the configuration and credentials in
// URLs are taken out of every text.
//
// Why not the client of sentry-go, whose DSNs and events are used: it does not tell whether an event has arrived, and the
// file of a crash may only go when it has. Why not a second process that watches this one: systemd and container runtimes end
// it together with the first.
//
//	r, err := sentry.New(logger, sentry.Config{DSN: dsn, Node: "n0"})
//	log.OnError(r.Report)
//	err = r.WatchCrashes(ctx, dir)
//	go r.Run(ctx)
package sentry
