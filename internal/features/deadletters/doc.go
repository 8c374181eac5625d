// Package deadletters lists, replays and drops the rows that the database has rejected, and accepts reported losses.
package deadletters
