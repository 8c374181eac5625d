// A Perses dashboard with a variable and three panels. check.mjs bundles it for the browser.
/* global document, location */
import {ThemeProvider} from '@mui/material';
import {ChartsProvider, generateChartsTheme, getTheme, SnackbarProvider} from '@perses-dev/components';
import {ViewDashboard} from '@perses-dev/dashboards';
import {dynamicImportPluginLoader, getPluginModuleCompoundKey, PluginRegistry, ValidationProvider} from '@perses-dev/plugin-system';
import * as prometheus from '@perses-dev/prometheus-plugin';
import * as statChart from '@perses-dev/stat-chart-plugin';
import * as timeSeriesChart from '@perses-dev/timeseries-chart-plugin';
import {QueryClient, QueryClientProvider} from '@tanstack/react-query';
import {createElement} from 'react';
import {createRoot} from 'react-dom/client';
import {BrowserRouter} from 'react-router-dom';
import {QueryParamProvider} from 'use-query-params';
import {ReactRouter6Adapter} from 'use-query-params/adapters/react-router-6';

/**
 * Describes a panel with one PromQL query.
 * @param {string} name
 * @param {{kind: string, spec: object}} plugin
 * @param {string} query
 * @param {string} seriesNameFormat
 * @returns {object}
 */
function panel(name, plugin, query, seriesNameFormat) {
	const queries = [{kind: 'TimeSeriesQuery', spec: {plugin: {kind: 'PrometheusTimeSeriesQuery', spec: {query, seriesNameFormat}}}}];
	return {kind: 'Panel', spec: {display: {name}, plugin, queries}};
}

/**
 * Registers the plugins of a module under the keys that the registry of Perses looks up.
 * @param {typeof prometheus | typeof statChart | typeof timeSeriesChart} module
 * @returns {import('@perses-dev/plugin-system').DynamicImportPlugin}
 */
function bundled(module) {
	const resource = module.getPluginModule();
	const {version} = resource.metadata;
	const entries = resource.spec.plugins.map(({kind, spec: {name}}) => [getPluginModuleCompoundKey({kind, name, version}), module[name]]);
	return {resource, importPlugin: async () => Object.fromEntries(entries)};
}

const chart = {kind: 'TimeSeriesChart', spec: {legend: {position: 'bottom'}}};
const sites = {kind: 'PrometheusLabelValuesVariable', spec: {labelName: 'site', matchers: ['temperature']}};
const dashboardResource = {
	kind: 'Dashboard',
	metadata: {name: 'Freezers', project: 'test'},
	spec: {
		duration: '1h',
		datasources: {sluice: {default: true, plugin: {kind: 'PrometheusDatasource', spec: {directUrl: `${location.origin}/prometheus`}}}},
		variables: [{kind: 'ListVariable', spec: {name: 'site', defaultValue: 'berlin', plugin: sites}}],
		panels: {
			sites: panel('Average by site', chart, 'avg by (site) (temperature)', 'site {{site}}'),
			devices: panel('Freezers of the site', chart, 'temperature{site="$site"}', '{{device_id}}'),
			total: panel('Meter readings', {kind: 'StatChart', spec: {calculation: 'last-number', format: {unit: 'decimal', shortValues: false}}}, 'sum(count_over_time(kwh[1d]))', ''),
		},
		layouts: [{
			kind: 'Grid',
			spec: {items: ['sites', 'devices', 'total'].map((name, i) => ({x: 9 * i, y: 0, width: i < 2 ? 9 : 6, height: 10, content: {$ref: `#/spec/panels/${name}`}}))},
		}],
	},
};

const theme = getTheme('light');
const pluginLoader = dynamicImportPluginLoader([prometheus, statChart, timeSeriesChart].map(bundled));
const datasourceApi = {getDatasource: async () => undefined, getGlobalDatasource: async () => undefined, listDatasources: async () => [], listGlobalDatasources: async () => []};
const providers = [
	[BrowserRouter, {}],
	[QueryParamProvider, {adapter: ReactRouter6Adapter}],
	[QueryClientProvider, {client: new QueryClient()}],
	[ThemeProvider, {theme}],
	[ChartsProvider, {chartsTheme: generateChartsTheme(theme, {})}],
	[SnackbarProvider, {}],
	[PluginRegistry, {pluginLoader}],
	[ValidationProvider, {}],
];
const dashboard = createElement(ViewDashboard, {dashboardResource, datasourceApi, isReadonly: true});
createRoot(document.body.appendChild(document.createElement('div')))
	.render(providers.reduceRight((child, [type, props]) => createElement(type, props, child), dashboard));
