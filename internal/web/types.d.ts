// SPDX-License-Identifier: Apache-2.0

// The JSON forms of internal/query/views.go. Go encodes a nil slice as null.

type State = 'pending' | 'running' | 'succeeded' | 'failed' | 'suspended' | 'canceled' | 'missed' | 'skipped' | 'upcoming';
type List<T> = T[] | null;
type Params = Record<string, string | number | boolean | undefined>;
type Child = Node | string | number | false | null | undefined | Child[];

interface Ref { kind: string; namespace: string; name: string; uid?: string }
interface Span { state: State; start?: string; end?: string; exitCode?: number }
interface Run extends Ref, Span { cause?: string; progress?: string; owner?: Ref; archived?: boolean }
interface Lane extends Ref { runs: List<Run> }
interface Schedule extends Ref { schedule: string; timeZone?: string; suspended?: boolean; next?: string; recent: List<Run>; actions: List<string> }
interface Attempt extends Span { pod: string; container: string; previous?: boolean; index?: number; reason?: string; created: string }
interface Step { name: string; state: State; progress?: string; dependsOn: List<string>; run?: Ref }
interface Usage { resource: string; allocated: string; capability?: string; ratio: number }
interface Queue { name: string; parent?: string; state: string; usage: List<Usage>; admitted: number; waiting: List<Run>; allWaiting: number }
interface Session { cluster: string; readOnly: boolean; namespaces: List<string>; pageSize: number; problem?: string }

interface Detail extends Run {
  explanation: string;
  actions: List<string>;
  schedule?: Schedule;
  attempts: List<Attempt>;
  allAttempts: number;
  completions?: number;
  indexes?: Record<string, string>;
  graph: List<Step>;
}

interface Endpoints {
  session: Session;
  overview: { now: string; counts: Partial<Record<State, number>>; problems: List<Run & { count: number }>; lanes: List<Lane>; allLanes: number };
  runs: { runs: List<Run>; total: number };
  schedules: { schedules: List<Schedule>; total: number; starts: number[][] };
  detail: Detail;
  queues: List<Queue>;
  logs: { text: string; truncated: boolean };
  action: string;
}

type Page = (params: Record<string, string>, session: Session) => Promise<Child>;
