// Package forecasts measures the accuracy, interval coverage and CPU time of package anomaly/forecast on hourly series, beside the
// seasonal naive method. It follows the M4 competition: the last 48 values are held back, and errors are scaled by those of the
// seasonal naive method within the history (MASE, season 24).
package forecasts
