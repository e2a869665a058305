/** Annotations: what people have noted about a time or a range. */

import { getJson, request } from "../base/server.js";
import { formatRange, formatTime, type Range } from "../base/time.js";
import type { FieldRef } from "./fields.js";
import type { Tags } from "./sql.js";

/** The charts that show an annotation. Without a table, all do. */
export interface AnnotationScope {
  table?: string | undefined;
  tags?: Tags | undefined;
}

export interface Annotation extends AnnotationScope {
  /** The server gives it one when it is first saved. */
  id?: string | undefined;
  text: string;
  from: number;
  to?: number | undefined;
}

const PATH = "api/v1/annotations";
const pathOf = (id: string): string => `${PATH}?${new URLSearchParams({ id }).toString()}`;

export async function queryAnnotations({ from, to }: Range, signal: AbortSignal): Promise<Annotation[]> {
  return (await getJson<{ annotations: Annotation[] }>(PATH, { from: Math.floor(from), to: Math.ceil(to) }, signal)).annotations;
}

export async function saveAnnotation({ id, ...content }: Annotation, signal: AbortSignal): Promise<void> {
  await request(id === undefined ? PATH : pathOf(id), JSON.stringify(content), signal, { method: id === undefined ? "POST" : "PUT" });
}

export async function deleteAnnotation(id: string, signal: AbortSignal): Promise<void> {
  await request(pathOf(id), undefined, signal, { method: "DELETE" });
}

/** Whether a panel with these series shows an annotation. */
export function isInScope({ table, tags = {} }: AnnotationScope, series: FieldRef[]): boolean {
  if (series.length === 0) {
    return table === undefined;
  }
  return series.some((ref) => (table ?? ref.table) === ref.table && Object.entries(tags).every(([tag, value]) => (ref.tags[tag] ?? value) === value));
}

export const annotationTime = ({ from, to }: Annotation): string => (to === undefined ? formatTime(from) : formatRange({ from, to }));
