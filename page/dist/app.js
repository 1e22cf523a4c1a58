/*! preact 11.3.0

The MIT License (MIT)

Copyright (c) 2015-present Jason Miller

Permission is hereby granted, free of charge, to any person obtaining a copy
of this software and associated documentation files (the "Software"), to deal
in the Software without restriction, including without limitation the rights
to use, copy, modify, merge, publish, distribute, sublicense, and/or sell
copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all
copies or substantial portions of the Software.

THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE
SOFTWARE.
*/
/*! htm 3.1.1

Copyright 2018 Google Inc.

   Licensed under the Apache License, Version 2.0 (the "License");
   you may not use this file except in compliance with the License.
   You may obtain a copy of the License at

       http://www.apache.org/licenses/LICENSE-2.0

   Unless required by applicable law or agreed to in writing, software
   distributed under the License is distributed on an "AS IS" BASIS,
   WITHOUT WARRANTIES OR CONDITIONS OF ANY KIND, either express or implied.
   See the License for the specific language governing permissions and
   limitations under the License.
*/
"use strict";(()=>{var Co=Object.create;var Ve=Object.defineProperty;var Po=Object.getOwnPropertyDescriptor;var No=Object.getOwnPropertyNames;var Eo=Object.getPrototypeOf,Lo=Object.prototype.hasOwnProperty;var Ro=(e=>typeof require<"u"?require:typeof Proxy<"u"?new Proxy(e,{get:(t,o)=>(typeof require<"u"?require:t)[o]}):e)(function(e){if(typeof require<"u")return require.apply(this,arguments);throw Error('Dynamic require of "'+e+'" is not supported')});var M=(e,t,o)=>()=>{if(o)throw o[0];try{return e&&(t=e(e=0)),t}catch(n){throw o=[n],n}};var Xe=(e,t)=>{for(var o in t)Ve(e,o,{get:t[o],enumerable:!0})},Oo=(e,t,o,n)=>{if(t&&typeof t=="object"||typeof t=="function")for(let s of No(t))!Lo.call(e,s)&&s!==o&&Ve(e,s,{get:()=>t[s],enumerable:!(n=Po(t,s))||n.enumerable});return e};var zo=(e,t,o)=>(o=e!=null?Co(Eo(e)):{},Oo(t||!e||!e.__esModule?Ve(o,"default",{value:e,enumerable:!0}):o,e));function Y(e){e&&e.parentNode&&e.remove()}function Ye(e,t,o){var n,s,r,i={},a=arguments.length;for(r in t)r=="key"?n=t[r]:r=="ref"&&typeof e!="function"?s=t[r]:i[r]=t[r];return a>2&&(i.children=a>3?Qe.call(arguments,2):o),ge(e,i,n,s,null)}function ge(e,t,o,n,s){var r={type:e,props:t,key:o,ref:n,__k:null,__:null,__b:0,__e:null,__c:null,constructor:ve,__v:s||++Mt,__i:-1,__u:0};return!s&&x.vnode&&x.vnode(r),r}function ze(e){return e.children}function be(e,t){this.props=e,this.context=t,this.__g=0}function te(e,t){if(t!=null){for(var o;t<e.__k.length;t++)if((o=e.__k[t])&&o.__e)return o.__e;if(typeof e.type!="function"||e.props.__P)return null}return e.__&&te(e.__,e.__i+1)}function kt(e){(8&e.__g||(e.__g|=8,G.push(e),Le++))&&Ke==x.debounceRendering||((Ke=x.debounceRendering)||queueMicrotask)(Nt)}function Nt(){try{for(var e,t,o,n,s,r,i,a=1;G.length;)if(x.__k&&x.__k(),G.length>a&&G.sort(Tt),e=G.shift(),a=G.length,e&&8&e.__g&&(s=e.__P)&&(n=(t=e.__v).__e,r=[],i=[],(o=ee({constructor:ve},t)).__v=t.__v+1,x.vnode&&x.vnode(o),et(s,o,t,e.__n,s.namespaceURI,32&t.__u?[n]:null,r,n||te(t),32&t.__u,i),o.__v=t.__v,o.__.__k[o.__i]=o,Ot(r,o,i),t.__=t.__e=null,o.__e!=n))for(;(o=o.__)&&o.__c&&!o.props.__P;)o.__e=null,o.__k.some(function(l){return l&&(o.__e=l.__e)})}finally{(Le=G.length)&&(Ke||queueMicrotask)(Nt)}}function Et(e,t,o,n,s,r,i,a,l,u,c){var _,h,p,m,v,b,w,$=n.__k||Oe;for(Pt(t)||(t=[t]),l=qo(o,t,$,l,b=t.length),_=0;_<b;_++)(p=o.__k[_])!=null&&(h=~p.__i&&$[p.__i]||Re,p.__i=_,w=et(e,p,h,s,r,i,a,l,u,c),m=p.__e,(h.ref!=p.ref||8&h.__u)&&(h.ref&&tt(h.ref,null,p,h),p.ref&&c.push(p.ref,p.__c||m,p)),v=v||m,!(4&p.__u)||p.__v&&l&&l==h.__e&&typeof p.type=="function"?typeof p.type=="function"&&w!==void 0?l=w:m&&(l=m.nextSibling):l=Lt(p,l,e,!h.__v),h.__&&(h.__=h.__e=null),p.__u&=-21);return o.__e=v,l}function qo(e,t,o,n,s){var r,i,a,l,u,c,_,h,p,m=o.length,v=m,b=0,w=0,$=e.__k=Array(s);for(r=0;r<s;r++)(i=t[r])!=null&&typeof i!="boolean"&&typeof i!="function"?(typeof i!="object"||i.constructor===String?i=$[r]=ge(null,i):Pt(i)?i=$[r]=ge(ze,{children:i}):i.constructor===ve&&i.__b?i=$[r]=ge(i.type,i.props,i.key,i.ref,i.__v):$[r]=i,l=r+b,i.__=e,i.__b=e.__b+1,a=null,~(u=i.__i=Do(i,o,l,v))&&(v--,(a=o[u])&&(a.__u|=2)),a&&a.__v?(i.__u|=16,u==l-1?b--:u==l+1?b++:u!=l&&(u>l?b--:b++,w=1)):(~u||(s>m?b--:s<m&&b++),typeof i.type!="function"&&(i.__u|=4))):$[r]=null;if(w){for(c=[],_=[],r=0;r<s;r++)if((i=$[r])&&16&i.__u){for(b=0,h=c.length;b<h;)c[p=b+h>>1]<i.__i?b=p+1:h=p;c[b]=i.__i,_[r]=b+1}for(b=c.length;r--;)_[r]&&(_[r]==b?b--:$[r].__u|=4)}if(v)for(r=0;r<m;r++)!(a=o[r])||2&a.__u||(a.__e==n&&(n=te(a)),ot(a,a));return n}function Lt(e,t,o,n){var s,r,i,a,l;if(typeof e.type=="function"){if(e.props.__P)return t;if(s=e.__k)for(r=0;r<s.length;r++)(i=s[r])&&(i.__=e,t=Lt(i,t,o,!1));return t}for(t&&!t.parentNode&&(t=te(e))&&!t.parentNode&&(t=null),a=e.__e,l=t;l&&l.nodeType==8;)l=l.nextSibling;for(a!=l&&(!n&&o.moveBefore&&a.parentNode?o.moveBefore(a,t):o.insertBefore(a,t||null)),t=a;(t=t&&t.nextSibling)&&t.nodeType==8&&!t.data.startsWith("$s"););return t}function Do(e,t,o,n){var s,r=e.key,i=e.type,a=t[o],l=a&&!(2&a.__u);if(a===null&&r==null||l&&r==a.key&&i==a.type)return o;if(n>(l?1:0)){for(s=o-1;s>=0;s--)if((a=t[s])&&!(2&a.__u)&&r==a.key&&i==a.type)return s;for(s=o+1;s<t.length;s++)if((a=t[s])&&!(2&a.__u)&&r==a.key&&i==a.type)return s}return-1}function St(e,t,o){o==null&&(o=""),t[0]=="-"?e.setProperty(t,o):e[t]=o}function Pe(e,t,o,n,s){var r,i;if(t=="style")if(typeof o=="string")e.style.cssText=o;else{if(typeof n=="string"&&(e.style.cssText=n=""),n)for(t in n)o&&t in o||St(e.style,t);if(o)for(t in o)n&&o[t]===n[t]||St(e.style,t,o[t])}else if(t[0]=="o"&&t[1]=="n")typeof o!="function"&&(o=null),(e.__e||(e.__e={}))[t]=o,o&&typeof n=="function"||(i=Je[t]||(Je[t]=Ho(t)),(e.__a||(e.__a={}))[t]=Ze,r=t!=(t=t.replace(Ct,"$1")),(t=t.slice(2))[0]<"a"&&(t=t.toLowerCase()),o?e.addEventListener(t,i,r):e.removeEventListener(t,i,r));else{if(s=="http://www.w3.org/2000/svg")t=t.replace(/xlink(H|:h)/,"h").replace(/sName$/,"s");else if(t!="width"&&t!="height"&&t!="href"&&t!="list"&&t!="form"&&t!="tabIndex"&&t!="download"&&t!="rowSpan"&&t!="colSpan"&&t!="role"&&t!="popover"&&t in e)try{return void(e[t]=o??"")}catch{}if(typeof o=="function")return;o==null||o===!1&&t[4]!="-"?e.removeAttribute(t):e.setAttribute(t,t=="popover"&&o==1?"":o)}}function Ho(e){return function(t){var o=this.__e;if(o){if(o=o[e],t[Ne]==null)t[Ne]=Ze++;else if(t[Ne]<this.__a[e])return;return o(x.event?x.event(t):t)}}}function et(e,t,o,n,s,r,i,a,l,u){var c,_,h,p,m,v,b,w,$,S,g,R,$t,xt,Z,wt,B,Q,U=t.type;if(t.constructor!==ve)return null;128&o.__u&&(l=32&o.__u,c=o.__c.__z)&&(t.__u|=l,_=r=[],c.nodeType==8?a=Ee(c,r):r.push(c),a=r[0]||a),(c=x.__b)&&c(t);e:if(typeof U=="function"){h=i.length;try{if(w=t.props,$=(c=U.prototype)&&c.render,S=(c=U.contextType)&&n[c.__c],g=c?S?S.props.value:c.__:n,(p=o.__c)?(t.__c=p,2&p.__g&&(p.__g|=1)):($?t.__c=p=new U(w,g):(t.__c=p=new be(w,g),p.constructor=U,p.render=Wo),S&&S.sub(p),p.state||(p.state={}),p.__n=n,p.__g|=8,p.__h=[],p.__k=[]),$&&(p.__s||(p.__s=p.state),U.getDerivedStateFromProps&&(p.__s==p.state&&(p.__s=ee({},p.__s)),ee(p.__s,U.getDerivedStateFromProps(w,p.__s)))),m=p.props,v=p.state,p.__v=t,o.__c){if(w!==m&&$&&!U.getDerivedStateFromProps&&p.componentWillReceiveProps&&p.componentWillReceiveProps(w,g),t.__v==o.__v&&!(8&p.__g)||!(4&p.__g)&&p.shouldComponentUpdate&&p.shouldComponentUpdate(w,p.__s,g)===!1){t.__v!=o.__v&&(p.props=w,p.state=p.__s,p.__g&=-9),t.__e=o.__e,t.__k=o.__k,t.__k.some(function(O){O&&(O.__=t)}),Oe.push.apply(p.__h,p.__k),p.__k=[],p.__h.length&&i.push(p),a=te(o);break e}p.componentWillUpdate&&p.componentWillUpdate(w,p.__s,g),$&&p.componentDidUpdate&&p.__h.push(function(){p.componentDidUpdate(m,v,b)})}else $&&!U.getDerivedStateFromProps&&p.componentWillMount&&p.componentWillMount(),$&&p.componentDidMount&&p.__h.push(p.componentDidMount);p.context=g,p.props=w,p.__P=e,p.__g&=-5,R=x.__r,$t=$?1:25;do p.__g&=-9,R&&R(t),c=p.render(p.props,p.state=p.__s,p.context);while(8&p.__g&&--$t);$&&(Oe.push.apply(p.__h,p.__k),p.__k=[]),p.state=p.__s,p.getChildContext&&(n=ee({},n,p.getChildContext())),$&&o.__c&&p.getSnapshotBeforeUpdate&&(b=p.getSnapshotBeforeUpdate(m,v)),xt=c&&c.type===ze&&c.key==null?c.props.children:c,w.__P&&(c=a,s=(e=w.__P).namespaceURI,l=r=null,o.props&&o.props.__P!=e&&(o.__k.some(function(O){O&&ot(O,O)}),o.__k=null),a=o.__k&&te(o,0)),a=Et(e,xt,t,o,n,s,r,i,a,l,u),w.__P&&(t.__e=null,a=c),t.__u&=-161,_&&_.some(Y),p.__h.length&&i.push(p),1&p.__g&&(p.__g&=-4)}catch(O){if(i.length=h,t.__v=null,l||r)if(O&&O.then){if(t.__u|=128|l,r){for(~(B=r.indexOf(a||void 0))||(B=r.length);(Q=r[B-1])&&Q.nodeType==8;)B--;for(;B<r.length;B++)if(Q=r[B])if(r[B]=null,Z){if(Q==wt)break}else{if(Q.nodeType!=8)break;Q.data.startsWith("$s")&&(wt=Ee(Z=Q))}}if(!Z){for(;a&&a.nodeType==8&&a.nextSibling;)a=a.nextSibling;Z=a}(c=Ee(Z=t.__c.__z||(t.__c.__z=Z)))?(t.__e=Z,a=c):t.__e=a,a=a&&a.nextSibling}else r&&r.some(Y);else t.__e=o.__e;t.__k||(t.__k=o.__k||[]),t.__k.some(function(yt){yt&&(yt.__=t)}),O&&O.then||Rt(t),(c=o.__c)&&c.__v!=t&&((t.__c=c).__v=t),x.__e(O,t,o)}}else a=t.__e=Uo(o.__e,t,o,n,s,r,i,l,u,e);return(c=x.diffed)&&c(t),a}function Ee(e,t){if(e&&e.nodeType==8&&e.data.startsWith("$s"))for(var o=1;e=e.nextSibling;){if(e.nodeType==8){if(e.data.startsWith("$s"))o++;else if(e.data.startsWith("/$s")&&!--o)return e}t&&t.push(e)}}function Rt(e){e&&(e.__c&&(e.__c.__g|=4),e.__k&&e.__k.some(Rt))}function Ot(e,t,o){for(var n=0;n<o.length;)tt(o[n++],o[n++],o[n++]);x.__c&&x.__c(t,e),e.some(function(s){try{e=s.__h,s.__h=[],e.some(function(r){r.call(s)})}catch(r){x.__e(r,s.__v)}})}function Uo(e,t,o,n,s,r,i,a,l,u){var c,_,h,p,m,v,b,w,$=o.props||Re,S=t.props,g=t.type;if(g=="svg"?s="http://www.w3.org/2000/svg":g=="math"?s="http://www.w3.org/1998/Math/MathML":s||(s="http://www.w3.org/1999/xhtml"),r){for(c=0;c<r.length;c++)if((m=r[c])&&(g?m.localName==g:m.nodeType==3)){e=m,r[c]=null;break}}if(!e){if(w=u.ownerDocument||document,!g)return w.createTextNode(S);e=w.createElementNS(s,g,S.is?S:u),a&&(x.__m&&x.__m(t,r),a=!1),r=null}if(g){if(u=g=="template"&&e.content||e,r=g=="textarea"&&S.defaultValue!=null?null:r&&Qe.call(u.childNodes),!a&&r)for($={},c=0;c<e.attributes.length;c++)$[(m=e.attributes[c]).name]=m.value;for(c in $)m=$[c],c=="dangerouslySetInnerHTML"?h=m:c=="children"||c in S||c=="value"&&"defaultValue"in S||c=="checked"&&"defaultChecked"in S||Pe(e,c,null,m,s);for(c in S)m=S[c],c=="children"?p=m:c=="dangerouslySetInnerHTML"?_=m:c=="value"?v=m:c=="checked"?b=m:a&&typeof m!="function"||$[c]===m||Pe(e,c,m,$[c],s);_?(a||h&&(_.__html==h.__html||_.__html==e.innerHTML)||(e.innerHTML=_.__html),t.__k=[]):(h&&(e.textContent=""),(g=="foreignObject"||s=="http://www.w3.org/1998/Math/MathML"&&Io.test(g))&&(s="http://www.w3.org/1999/xhtml"),Et(u,p,t,o,n,s,r,i,r?r[0]:o.__k&&te(o,0),a,l),r&&r.some(Y)),a&&g!="textarea"||(c="value",g=="progress"&&v==null?e.removeAttribute(c):v==null||v===e[c]&&(g!="progress"||v)||Pe(e,c,v,$[c],s),c="checked",b!=null&&b!=e[c]&&Pe(e,c,b,$[c],s))}else $===S||a&&e.data==S||(e.data=S);return e}function tt(e,t,o,n){try{typeof e=="function"?t?t.__x=e(t)||1:n&&(n=n.__c||n.__e)&&(t=n.__x)&&(n.__x=null,typeof t=="function"?t():e(null)):e.current=t}catch(s){x.__e(s,o)}}function ot(e,t,o){var n,s,r,i;if(x.unmount&&x.unmount(e),!(n=e.ref)||n.current&&n.current!=e.__e||tt(n,null,t,e),n=e.__c){if(n.componentWillUnmount)try{n.componentWillUnmount()}catch(a){x.__e(a,t)}n.__P=n.__n=null}if(n=e.__k)for(i=0;i<n.length;i++)n[i]&&ot(n[i],t,typeof e.type!="function"||o&&!e.props.__P);o||((n=e.__c)&&(n=n.__z)&&(s=Ee(n,r=[]))&&(n==e.__e&&r.some(Y),Y(s),Y(n)),Y(e.__e)),e.__e=e.__c=e.__=null}function Wo(e,t,o){return this.constructor(e,o)}function nt(e,t){var o,n,s,r;x.__&&x.__(e,t),t.nodeType==9&&(t=t.documentElement),n=(o=e&&32&e.__u)?null:t.__k,t.__k=ge(ze,{children:[e]}),s=[],r=[],et(t,t.__k,n||Re,Re,t.namespaceURI,n?null:t.firstChild?Qe.call(t.childNodes):null,s,n?n.__e:t.firstChild,o,r),Ot(s,t.__k,r),t.__k.props.children=null}var x,Mt,jo,G,Ke,Le,Tt,Ne,Ct,Ze,Je,Ao,ve,Re,Oe,Io,Pt,Qe,ee,$e=M(()=>{ve=Symbol.for("pv"),Re={},Oe=[],Io=/^m(i|n|o|s|text|space)$/,Pt=Array.isArray,Qe=Oe.slice,ee=Object.assign;x={__e:function(e,t,o,n){for(var s,r,i;t=t.__;)if((s=t.__c)&&(t=s.__v)&&!(1&s.__g)){s.__g|=4;try{if((i=(r=s.constructor)&&r.getDerivedStateFromError)&&s.setState(r.getDerivedStateFromError(e)),s.componentDidCatch&&(s.componentDidCatch(e,n||{}),i=1),i&&8&s.__g)return void(s.__g|=2)}catch(a){e=a}}throw Le=0,e}},Mt=0,jo=function(e){return e!=null&&e.constructor===ve},be.prototype.setState=function(e,t){var o=this.__s;o&&o!=this.state||(o=this.__s=ee({},this.state)),typeof e=="function"&&(e=e(ee({},o),this.props)),e&&(ee(o,e),this.__v&&(t&&this.__k.push(t),kt(this)))},be.prototype.forceUpdate=function(e){this.__v&&(this.__g|=4,e&&this.__h.push(e),kt(this))},be.prototype.render=ze,G=[],Le=0,Tt=function(e,t){return e.__v.__b-t.__v.__b},Ne=Symbol(),Ct=/(PointerCapture)$|Capture$/i,Ze=0,Je={},Ao=0});function we(e){var t=Ut++;T.__h&&T.__h(L,t,je||e),je=0;var o=L.__H||(L.__H={__:[],__h:[]});return o.__[t]||(o.__[t]={})}function C(e){return je=1,Fo(Gt,e)}function Fo(e,t,o){var n,s=we(2);return s.t=e,s.__c||(s.__=[o?o(t):Gt(void 0,t),function(r){var i=(s.__N||s.__)[0],a=s.t(i,r);rt(i,a)||(s.__N=[a,s.__[1]],s.__c.setState({}))}],s.__c=L,L.__f||(L.__f=!0,L.shouldComponentUpdate=(n=L.shouldComponentUpdate,function(r,i,a){var l=this.__H;if(!l)return!0;var u=!1,c=this.props!=r;if(l.__.some(function(h){h.__N&&(u=!0,rt(h.__[0],h.__N[0])||(c=!0))}),n){var _=n.call(this,r,i,a);return u?_||c:_}return!u||c}))),s.__}function D(e,t){var o=we(3);!T.__s&&it(o.__H,t)&&(o.__P=!0,o.__=e,o.u=t,L.__H.__h.push(o))}function oe(e,t){var o=we(4);!T.__s&&it(o.__H,t)&&(o.__P=!1,o.__=e,o.u=t,L.__h.push(o))}function W(e){return je=5,ae(function(){return{current:e}},[])}function ae(e,t){var o=we(7);return it(o.__H,t)&&(o.__=e(),o.__H=t),o.__}function Ft(e){var t=we(10),o=C();return t.__=e,L.componentDidCatch||(L.componentDidCatch=function(n,s){t.__&&t.__(n,s),o[1](n)}),[o[0],function(){return o[1]()}]}function Bt(e){for(var t,o=[],n=function(){try{xe(t)}catch(s){e?T.__e(s,{__:(t=t.__P)&&t.__v}):(t.__c=function(){throw s},o.push(t))}};t=Ae.shift();)n();Ae=o}function Bo(){var e;do for(Bt(1);e=Wt.shift();){var t=e.__H;if(e.__P&&t)try{t.__h.some(xe),t.__h.some(st),t.__h=[]}catch(o){t.__h=[],T.__e(o,e.__v)}}while(Ae.length)}function Go(e){var t=function(){clearTimeout(o),Dt&&cancelAnimationFrame(n),setTimeout(e)},o=setTimeout(t,35),n=Dt&&requestAnimationFrame(t)}function Ht(e){e!=1&&zt==T.requestAnimationFrame||((zt=T.requestAnimationFrame)||Go)(Bo)}function xe(e){var t=e.__c;typeof t=="function"&&(e.__c=void 0,t())}function st(e){e.__c=e.__()}function it(e,t){return!e||e.length!=t.length||t.some(function(o,n){return!rt(o,e[n])})}function Gt(e,t){return typeof t=="function"?t(e):t}var Ut,L,zt,rt,je,Wt,Ae,T,jt,At,It,qt,Dt,V=M(()=>{$e();rt=Object.is,je=0,Wt=[],Ae=[],T=x,jt=T.__r,At=T.diffed,It=T.__c,qt=T.unmount;T.__k=Bt,T.__r=function(e){jt&&jt(e);var t=e.__c,o=t.__H;o&&(L==t?t.__h=[]:(o.__h.some(xe),o.__h.some(st)),o.__h=[],o.__.some(function(n){n.__N&&(n.__=n.__N),n.u=n.__N=void 0})),L=t,Ut=0},T.diffed=function(e){At&&At(e);var t=e.__c;t&&t.__H&&(t.__H.__h.length&&Ht(Wt.push(t)),t.__H.__.some(function(o){o.u&&(o.__H=o.u)})),L=null},T.__c=function(e,t){t.some(function(o){try{o.__h.some(xe),o.__h=o.__h.filter(function(n){return!n.__||st(n)})}catch(n){o.__h=[function(){throw n}]}}),It&&It(e,t)},T.unmount=function(e){qt&&qt(e);var t,o,n=e.__c;n&&n.__H&&(n.__H.__.some(function(s){try{if(s.__P&&s.__c){if(o===void 0){for(o=e.__;o&&(!o.__c||!o.__c.__P);)o=o.__;o=o&&o.__c}s.__P=o,Ht(Ae.push(s))}else xe(s)}catch(r){t=r}}),n.__H=void 0,t&&T.__e(t,n.__v))};Dt=typeof requestAnimationFrame=="function"});function Kt(e){var t=Vt.get(this);return t||(t=new Map,Vt.set(this,t)),(t=Xt(this,t.get(e)||(t.set(e,t=(function(o){for(var n,s,r=1,i="",a="",l=[0],u=function(h){r===1&&(h||(i=i.replace(/^\s*\n\s*|\s*\n\s*$/g,"")))?l.push(0,h,i):r===3&&(h||i)?(l.push(3,h,i),r=2):r===2&&i==="..."&&h?l.push(4,h,0):r===2&&i&&!h?l.push(5,0,!0,i):r>=5&&((i||!h&&r===5)&&(l.push(r,0,i,s),r=6),h&&(l.push(r,h,0,s),r=6)),i=""},c=0;c<o.length;c++){c&&(r===1&&u(),u(c));for(var _=0;_<o[c].length;_++)n=o[c][_],r===1?n==="<"?(u(),l=[l],r=3):i+=n:r===4?i==="--"&&n===">"?(r=1,i=""):i=n+i[0]:a?n===a?a="":i+=n:n==='"'||n==="'"?a=n:n===">"?(u(),r=1):r&&(n==="="?(r=5,s=i,i=""):n==="/"&&(r<5||o[c][_+1]===">")?(u(),r===3&&(l=l[0]),r=l,(l=l[0]).push(2,0,r),r=0):n===" "||n==="	"||n===`
`||n==="\r"?(u(),r=2):i+=n),r===3&&i==="!--"&&(r=4,l=l[0])}return u(),l})(e)),t),arguments,[])).length>1?t:t[0]}var Xt,Vt,Jt=M(()=>{Xt=function(e,t,o,n){var s;t[0]=0;for(var r=1;r<t.length;r++){var i=t[r++],a=t[r]?(t[0]|=i?1:2,o[t[r++]]):t[++r];i===3?n[0]=a:i===4?n[1]=Object.assign(n[1]||{},a):i===5?(n[1]=n[1]||{})[t[++r]]=a:i===6?n[1][t[++r]]+=a+"":i?(s=e.apply(a,Xt(e,a,o,["",null])),n.push(s),a[0]?t[0]|=2:(t[r-2]=0,t[r]=s)):n.push(a)}return n},Vt=new Map});var Zt,Qt=M(()=>{$e();$e();Jt();Zt=Kt.bind(Ye)});function d(e,...t){let o=Yt.get(e)??Object.assign(e.map(n=>n.replace(/\s+/g," ")),{raw:e.raw});return Yt.set(e,o),Zt(o,...t)}var Yt,z=M(()=>{"use strict";Qt();Yt=new Map});async function eo(){le??=await import("./libraries.js")}var le,Ie=M(()=>{"use strict"});function at(e,t,o){let n=0;for(;e>=999.5&&n<o.length-1;n++)e/=t;return Number(e.toPrecision(e<1?2:3))+o[n]}function F(e){let t=Math.max(0,Math.floor(e/1e3));return t<120?`${t} s`:t<7200?`${Math.floor(t/60)} min`:t<172800?`${Math.floor(t/3600)} h`:`${Math.floor(t/86400)} days`}function pe(e){let t=new Date(e-new Date(e).getTimezoneOffset()*6e4);return e<0||isNaN(t.getTime())?String(e):t.toISOString().replace("T"," ").slice(0,-1)}function to(e){let t=[];for(let o of e.toSorted((n,s)=>n-s)){let n=t.at(-1);n?.[1]===o-1?n[1]=o:t.push([o,o])}return t.map(([o,n])=>o===n?o:`${o}\u2013${n}`).join(", ")}var f,j,N,qe,ce,H,A=M(()=>{"use strict";f=e=>e==null?"\u2013":e.toFixed(0).replace(/\B(?=(\d{3})+$)/g,",");j=e=>at(e,1e3,["","k","M","G","T"]),N=e=>at(e,1024,[" B"," KiB"," MiB"," GiB"," TiB"]),qe=e=>at(e*1e6,1e3,[" \xB5s"," ms"," s"]);ce=e=>e==null?"\u2013":`${F(e)} ago`;H=(e,t)=>`${f(e)} ${t}${e===1?"":"s"}`});function ne(){let[,e,t]=/^#?\/?([^?]*)(.*)/.exec(location.hash)??[];return{view:e||"groups",parameters:Object.fromEntries(new URLSearchParams(t))}}function lt(e){let t=Object.entries(e).flatMap(([o,n])=>n==null?[]:`${o}=${encodeURIComponent(n)}`);return t.length?`?${t.join("&")}`:""}function P(e){let{view:t,parameters:o}=ne();history.replaceState(null,"",de(t,{...o,...e})),dispatchEvent(new Event("hashchange"))}var de,X=M(()=>{"use strict";de=(e,t)=>`#/${e}${lt(t)}`});async function Ko(e){let t=new URL(e,location.origin+location.pathname),o=await fetch(t,{signal:AbortSignal.timeout(Xo)}).catch(()=>{throw new Error("the server does not answer")});if(o.ok)return o.json();throw new Error((await o.json().catch(()=>({}))).error??`the server answers ${o.status}`)}function Jo(e){let t=document.body.dataset.groups;return delete document.body.dataset.groups,t&&e==="api/groups?sort=state"?{data:JSON.parse(t),at:Date.now()}:{}}function I(e,t={},{isOnce:o=!1}={}){let n=`api/${e}${lt(t)}`,[{data:s,at:r,error:i},a]=C(()=>Jo(n)),l=W(!!s);oe(()=>{let _=!0,h=0,p=()=>{h=window.setTimeout(()=>document.hidden||De.isPaused?p():m(),Vo)},m=async()=>{let v=await Ko(n).then(b=>({data:b,at:Date.now(),error:void 0}),b=>({error:String(b.message)}));_&&(a(b=>({...b,...v})),!o&&(De.onAnswer(!v.error),p()))};return l.current?p():m(),l.current=!1,()=>{_=!1,clearTimeout(h)}},[n]);let u=r&&` What you see is from ${pe(r).slice(11,19)}.`,c=i?d`<p class="notice bad" role="alert">${i}.${u}</p>`:!s&&d`<p class="nothing">Loading…</p>`;return{data:s,notice:c}}var Vo,Xo,De,re=M(()=>{"use strict";V();z();A();X();Vo=1e3,Xo=1e4,De={isPaused:!1,onAnswer:(()=>{})}});function ue(e){let t={Stable:"good",Empty:"idle",NotReady:"bad"}[e]??"warn";return d`<span class="state ${t}">${e}</span>`}function Ue(e){return e?d`<span class="trend ${e>0?"warn":"good"}" title="Over the last minute"
    >${e>0?"\u2191":"\u2193"} ${j(Math.abs(e))}/s</span
  >`:e===0&&d`<span class="trend idle">steady</span>`}function _e(e){if(e.length<2)return d`<span class="spark" />`;let t=Math.max(...e),o=e.map((n,s)=>`${96*s/(e.length-1)},${21-19*n/(t||1)}`);return d`<svg class="spark ${t?"":"flat"}" viewBox="0 0 96 22" role="img">
    <title>From ${f(e[0])} to ${f(e.at(-1))}, at most ${f(t)}</title>
    <path class="area" d="M0,22L${o.join("L")}V22" />
    <path d="M${o.join("L")}" />
  </svg>`}function K(e,t="q",o="skip"){let n=({target:s})=>P({[t]:s.value||null,[o]:null});return d`<input
    type="search"
    aria-label=${e}
    placeholder=${e}
    value=${ne().parameters[t]??""}
    onInput=${n}
  />`}function E(e,t,{label:o,empty:n,sort:s,key:r}){if(!e.length)return d`<p class="nothing">${n}</p>`;let i=t.map(({title:l,kind:u,sort:c})=>{let _=c&&c===s?c==="name"?"ascending":"descending":null,h=c&&d`<button onClick=${()=>P({sort:c,skip:null})}>${l}</button>`;return d`<th class=${u} aria-sort=${_}>${h??l}</th>`}),a=l=>t.map(({kind:u,cell:c})=>d`<td class=${u}>${c(l)}</td>`);return d`<div class="scroll" tabindex="0">
    <table aria-label=${o}>
      <thead>
        <tr>
          ${i}
        </tr>
      </thead>
      <tbody>
        ${e.map(l=>d`<tr key=${r?.(l)}>
              ${a(l)}
            </tr>`)}
      </tbody>
    </table>
  </div>`}function q({total:e,skip:t,rows:o},n="skip"){let s=t+o.length;return o.length<e&&d`<footer>
      <span>${f(t+1)}–${f(s)} of ${f(e)}</span>
      <button disabled=${!t} onClick=${()=>P({[n]:Math.max(0,t-oo)||null})}>Previous</button>
      <button disabled=${s>=e} onClick=${()=>P({[n]:s})}>Next</button>
    </footer>`}function ke(e,t){let o=Number(ne().parameters[t]),n=o>0&&o<e.length?o:0;return{total:e.length,skip:n,rows:e.slice(n,n+oo)}}var oo,y,k,ye,se,He,J=M(()=>{"use strict";z();A();X();oo=50,y=(e,t,o)=>d`<section class="card">
    <header>
      <h2>${e}</h2>
      ${o}
    </header>
    ${t}
  </section>`,k=(e,t,o,n="")=>d`<div class="tile ${n}"><span>${e}</span><strong>${t}</strong><small>${o}</small></div>`;ye=e=>d`<a class="name" href=${de("group",{id:e})}>${e||d`<i>no name</i>`}</a>`,se=(e,t=e)=>d`<a class="name" href=${de("topic",{name:e})} title=${e}>${t}</a>`,He=e=>e&&d`<p class="notice bad" role="alert">Records, commits and new topics are refused: ${e}</p>`});var ro=M(()=>{});function he({values:e,label:t,format:o=j}){let n=W(null),s=W(null),[r,i]=C(null);D(()=>{let u=n.current,c=getComputedStyle(u),_={stroke:()=>c.color,font:`11px ${c.fontFamily}`,ticks:{show:!1}},h=new le.uPlot({width:u.clientWidth,height:so,padding:[10,16,0,0],legend:{show:!1},cursor:{y:!1,drag:{x:!1}},hooks:{setCursor:[({cursor:m})=>i(m.idx)]},scales:{x:{time:!1,range:(m,v)=>[Math.min(v,-60),0]},y:{range:(m,v,b)=>[0,b*1.1||1]}},axes:[{..._,size:24,incrs:[30,60,120],grid:{show:!1},values:(m,v)=>v.map(io)},{..._,size:62,...o===N&&{incrs:Array.from({length:50},(m,v)=>2**v)},grid:{stroke:()=>c.borderTopColor,width:1},values:(m,v)=>v.map(o)}],series:[{},{stroke:()=>c.stroke,fill:()=>c.fill,width:2,points:{show:!1}}]},[[],[]],u);s.current=h;let p=new ResizeObserver(()=>h.setSize({width:u.clientWidth,height:so}));return p.observe(u),()=>{p.disconnect(),h.destroy()}},[]);let a=e.map((u,c)=>(c+1-e.length)*tn);D(()=>s.current?.setData([a,e]),[e]);let l=r??e.length-1;return d`<section class="card">
    <header>
      <h2>${t}</h2>
      ${l in e&&d`<span>${o(e[l])} <small>${a[l]?io(a[l]):""}</small></span>`}
    </header>
    <div class="plot" ref=${n} role="img" aria-label="${t}, over the last minutes" />
  </section>`}var tn,so,io,We=M(()=>{"use strict";V();z();Ie();ro();A();tn=5,so=140,io=e=>e===0?"now":e%60?`${e} s`:`${e/60} min`});function rn([e,...t]){let o=t.slice(0,-1).map(({x:n,y:s},r)=>{let i=t[r+1];return r===t.length-2?`Q${n},${s} ${i.x},${i.y}`:`Q${n},${s} ${(n+i.x)/2},${(s+i.y)/2}`});return`M${e.x},${e.y}${o.join("")}`}function ao(e,t,o){let n=new le.Graph().setGraph(o);e.forEach((i,a)=>n.setNode(`n${a}`,{...i}));for(let{from:i,to:a,kind:l}of t)n.setEdge(`n${i}`,`n${a}`,{kind:l,weight:l?1:2});le.layout(n);let s=e.map((i,a)=>{let{x:l,y:u}=n.node(`n${a}`);return{...i,x:l-i.width/2,y:u-i.height/2}}),r=n.edges().map(i=>({path:rn(n.edge(i).points),kind:n.edge(i).kind}));return{width:n.graph().width,height:n.graph().height,boxes:s,arrows:r}}function sn({processors:e}){let t=new Map(e.map(({name:n},s)=>[n,s])),o=e.flatMap(({successors:n},s)=>n.flatMap(r=>t.get(r)??[]).map(r=>({from:s,to:r})));return ao(e.map(()=>nn),o,{ranksep:12,nodesep:10})}function ct(e){let t=new Map,o=[];for(let[n,s,r]of[["sources","source",!0],["repartition_sources","repartition",!0],["repartition_sinks","repartition",!1],["sinks","sink",!1],["changelogs","changelog",!1]])e.forEach((i,a)=>{for(let l of i[n]){let u=t.get(l)??{name:l,kind:s,place:e.length+t.size};t.set(l,u),o.push(r?{from:u.place,to:a}:{from:a,to:u.place,kind:s==="changelog"?s:void 0})}});return{topics:[...t.values()],edges:o}}function lo(e,t,o){let{topics:n,edges:s}=ct(e),r=e.map(c=>t&&c.processors.length?sn(c):void 0),i=e.map(({tasks:c,stores:_},h)=>{let p=r[h],m=Math.ceil(Math.min(c.length,Se)/ie.tasksInRow),v=ie.head+ie.store*Math.min(_.length,Me)+ie.taskRow*m;return{width:Math.max(ie.width,(p?.width??0)+2*ie.padding),height:v+(p?p.height+ie.padding:0)}}),a=c=>ao([...i,...n.map(()=>on)],s,{rankdir:c,ranksep:c==="LR"?52:32,nodesep:22,marginx:20,marginy:20}),l=a("LR"),u=l.width*.8>o?a("TB"):l;return{...u.width<l.width?u:l,topics:n,insides:r}}var Se,Me,on,nn,ie,co=M(()=>{"use strict";Ie();Se=32,Me=4,on={width:176,height:58},nn={width:176,height:22},ie={width:236,head:46,store:24,taskRow:42,tasksInRow:4,padding:12}});function cn({source:e,processor:t}){return{...{repartition_sources:[],repartition_sinks:[],changelogs:[],sinks:[],copies:[],tasks:[]},id:t.name,title:"Global store",task_count:null,sources:e.sourceTopics,stores:t.stores,processors:[e,t]}}var po,an,me,Te,uo,ln,Fe,Be=M(()=>{"use strict";po=[250,330,150,60,200,290,110,10],an=3e4,me=(e,t)=>t.startsWith(`${e}-`)&&/-(changelog|repartition)$/.test(t)?t.slice(e.length+1):t,Te=({lag:e,end:t})=>e?Math.floor(100*(t-e)/t):100,uo=e=>(e>=26?uo(Math.floor(e/26)-1):"")+String.fromCharCode(65+e%26),ln=e=>e.replace(/-StreamThread-\d+-consumer$/,"").replace(/(-[\da-f]{4}){3}-[\da-f]{12}$/,""),Fe=class{#e=new Map;#t=new Map;#o=new Map;follow(t){let{summary:{id:o},streams:n}=t;if(!n)return;let s=this.#n(t,n),r=n.subtopologies.map(i=>{let a=n.description?.subtopologies.find(h=>h.subtopologyId===i.id)?.nodes,l=i.changelogs.map(h=>me(o,h).replace(/-changelog$/,"")),u=[...new Set(a?.flatMap(h=>h.stores)??l)],c=(a??[]).flatMap(({sinkTopic:h})=>h??[]).filter(h=>!i.repartition_sinks.some(p=>p===h||p===`${o}-${h}`)),_=this.#r(i,u,s);return{...i,title:`Subtopology ${i.id}`,processors:a??[],stores:u,sinks:c,tasks:_}});return{id:o,streams:n,lags:new Map(Object.entries(t.lag_by_topic)),partitionCounts:new Map(Object.entries(n.partition_counts)),instances:[...new Set(s)].sort((i,a)=>i.name.localeCompare(a.name,"en",{numeric:!0})),ofMember:s,parts:[...r,...(n.description?.globalStores??[]).map(cn)]}}withNames(t){return t.replace(/[\w-]{22,}/g,o=>this.#o.get(o)??o)}#n({explanation:t},{members:o,topology_epoch:n}){let s=new Map,r=o.map((i,a)=>({member:i,...t.members[a]}));for(let{member:i,client_id:a,host:l}of r.sort((u,c)=>u.client_id.localeCompare(c.client_id))){let u=i.process_id,c=this.#e.get(u)??this.#e.size;this.#e.set(u,c);let _=s.get(u)??{id:u,letter:uo(c),hue:po[c%po.length],name:ln(a)||u,address:i.endpoint??l,members:[],counts:{active:0,standby:0,warmup:0}};s.set(u,_),_.members.push(i),n!=null&&i.topology_epoch!==n&&(_.otherTopology=i.topology_epoch),this.#o.set(i.id,`${_.name} (${i.id.slice(0,4)}\u2026)`)}return o.flatMap(i=>s.get(i.process_id)??[])}#r({id:t,task_count:o,copies:n},s,r){let i=Math.max(o??0,(n.at(-1)?.partition??-1)+1),a=Array.from({length:i},(l,u)=>({id:`${t}_${u}`,partition:u,stores:s,replicas:[]}));for(let l of n){let[u,c]=[a[l.partition],r[l.member]];if(l.phase==="pending"){l.role==="active"&&(u.next=c);continue}c.counts[l.role]++,l.role==="active"?u.active={...l,instance:c}:u.replicas.push({...l,instance:c})}for(let l of a){if(!l.active)continue;let u=this.#t.get(l.id);u?.owner.id!==l.active.instance.id&&(u={owner:l.active.instance,from:u?.owner,since:Date.now()}),this.#t.set(l.id,u),Date.now()-u.since<an&&(l.from=u.from)}return a}}});function dt({active:e,next:t,from:o}){return t?`moving to ${t.name}`:e?.phase==="revoking"?"being given up":o?`moved from ${o.name}`:""}function _o({instance:e,role:t,restore:o}){let n={active:"restoring",standby:"standby",warmup:"warm-up"}[t],s=o?.lag?d`<small class="restore"
        ><progress max="100" value=${Te(o)} aria-label=${n} />${n} ${Te(o)} % ·
        ${f(o.lag)} to go</small
      >`:t!=="active"&&d`<small>${n}${o&&", caught up"}</small>`;return d`<div class="holder">${fe(e,t)} ${s}</div>`}function pn(e,t){if(e.id.toLowerCase()===t)return!0;if(/^\d+$/.test(t))return e.partition===Number(t);let o=[e.active,...e.replicas].flatMap(n=>n?.instance.name??[]);return[...e.stores,...o].some(n=>n.toLowerCase().includes(t))}function ho({parts:e,streams:t},o=""){let n=o.toLowerCase().split(" ").filter(Boolean),s=e.flatMap(c=>c.tasks).filter(c=>n.every(_=>pn(c,_))),r=ke(s.sort((c,_)=>+!c.stores.length-+!_.stores.length),"tasks"),i=d`<span class="quiet">–</span>`,a=E(r.rows,[{title:"Task",kind:"tight",cell:c=>d`<b>${c.id}</b>`},{title:"Stores",cell:({stores:c})=>c.length?c.map(_=>d`<div class="store">${_}</div>`):i},{title:"Partition",kind:"number tight wide",cell:c=>c.partition},{title:"Active on",cell:c=>[c.active?_o(c.active):"nobody",d`<small class="line move">${dt(c)}</small>`]},{title:"Copies on",cell:({replicas:c})=>c.length?c.map(_o):i}],{label:"Tasks",empty:n.length?"No task matches.":"No tasks yet.",key:c=>c.id}),l=t.task_offset_interval_ms,u=l>5e3&&s.some(c=>c.stores.length)&&d`<footer>
      <span
        >Instances report their restore progress every ${F(l)}
        (<code>streams.task.offset.interval.ms</code>).</span
      >
    </footer>`;return y("Tasks and stores",[a,q(r,"tasks"),u],K("Store, partition or instance","task","tasks"))}function mo({instances:e,streams:t}){let o=ke(e.toSorted((s,r)=>+(s.otherTopology==null)-+(r.otherTopology==null)),"members"),n=o.rows.map(s=>{let{counts:r,members:i,otherTopology:a}=s,l=[`${r.active} active`,r.standby&&`${r.standby} standby`,r.warmup&&`${r.warmup} warm-up`],u=a===-1?"unknown to the group":`epoch ${a}, the group has ${t.topology_epoch}`;return d`<li key=${s.id}>
      <div>${fe(s)}<small>${l.filter(Boolean).join(" \xB7 ")}</small></div>
      ${a!=null&&d`<p class="state bad">Other topology: ${u}</p>`}
      <details>
        <summary>${s.address} · ${H(i.length,"thread")}</summary>
        <p>process ${s.id}</p>
        ${i.map(c=>d`<p>member ${c.id} ${c.instance_id&&`(${c.instance_id})`}</p>`)}
      </details>
    </li>`});return y("Instances",n.length?[d`<ul class="instances">
            ${n}
          </ul>`,q(o,"members")]:d`<p class="nothing">None is running.</p>`)}var pt,Ce,fe,ut=M(()=>{"use strict";z();A();J();Be();pt={active:"active",standby:"standby",warmup:"warm-up"},Ce=(e,t="active")=>d`<span
    class="mark hued ${t} ${e.otherTopology==null?"":"stale"}"
    style=${{"--hue":e.hue}}
    >${e.letter}</span
  >`,fe=(e,t)=>d`<span class="instance" title=${e.address}>${Ce(e,t)}${e.name}</span>`});function fo({app:e,parameters:t}){let{parts:o}=e,n=W(null),[s,r]=C(0),[i,a]=C(0);oe(()=>{let g=n.current,R=()=>r(g.offsetWidth-16);return R(),addEventListener("resize",R),()=>removeEventListener("resize",R)},[]);let l=o.reduce((g,R)=>g+R.processors.length,0),u=l>0&&l<=_t,c=u&&(t.processors?t.processors==="yes":l<=dn),_=ct(o),h=_.edges.length>_t,p=JSON.stringify([_,o.map(g=>[g.tasks.length,g.stores,c&&g.processors])]),m=ae(()=>s&&!h?lo(o,c,s):void 0,[p,Math.ceil(s/200)]),v=i||Math.max(un,Math.min(1,s/(m?.width??1))),b=m&&d`<div class="choices">
      ${u&&d`<button aria-pressed=${c} onClick=${()=>P({processors:c?"no":"yes"})}>Processors</button>`}
      <button aria-label="Zoom out" onClick=${()=>a(Math.max(.05,v/1.25))}>−</button>
      <button aria-label="Zoom in" onClick=${()=>a(Math.min(2,v*1.25))}>+</button>
      <button onClick=${()=>a(Math.min(1,s/m.width,_n/m.height))}>Fit</button>
    </div>`,w=g=>g.buttons===1&&g.pointerType==="mouse"&&n.current?.scrollBy(-g.movementX,-g.movementY),$=m&&d`<div class="drawing" style=${{width:`${m.width}px`,height:`${m.height}px`,zoom:v}}>
      <svg aria-hidden="true">
        <marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">
          <path d="M0,0L8,4L0,8z" />
        </marker>
      </svg>
      ${go(m)}
      ${o.map((g,R)=>fn(g,m.boxes[R],m.insides[R],t.instance))}
      ${m.topics.map(g=>mn(e,g,m.boxes[g.place]))}
    </div>`,S=d`<div
    class="viewport"
    ref=${n}
    tabindex="0"
    role="group"
    aria-label="Topology"
    onPointerMove=${w}
  >
    ${h?d`<p class="nothing">Too large to draw: more than ${f(_t)} arrows.</p>`:$}
  </div>`;return y("Topology",[S,vn(e,t.instance)],b)}function mn(e,{name:t,kind:o},n){let[s,r]=[e.partitionCounts.get(t),e.lags.get(t)],i=!s&&o==="source";return d`<a
    class="box topic ${o} ${i?"bad":""}"
    style=${ht(n)}
    title=${t}
    href=${s&&de("topic",{name:t})}
  >
    <small class="kind">${o}</small>
    <b>${me(e.id,t)}</b>
    <small
      >${s?H(s,"partition"):i?"does not exist":"not created yet"}${!!r&&d` · <em>lag ${j(r)}</em>`}</small
    >
  </a>`}function fn({title:e,tasks:t,stores:o,processors:n},s,r,i){let a=r&&n.map(({name:u,stores:c,nodeType:_},h)=>d`<span
          class="box processor ${_===2?"":"end"} ${c.length?"store":""}"
          style=${ht(r.boxes[h])}
          title=${[u,...c].join(`
uses `)}
          >${gn(u)}</span
        >`),l=o.length>Me?[...o.slice(0,Me-1),`and ${o.length-Me+1} more`]:o;return d`<div class="box part" style=${ht(s)}>
    <header>
      <b>${e}</b
      ><small
        >${t.length>Se&&`${Se} of `}${t.length>0&&H(t.length,"task")}</small
      >
    </header>
    ${r&&d`<div class="drawing" style=${{width:`${r.width}px`,height:`${r.height}px`}}>${go(r)}${a}</div>`}
    ${l.map(u=>d`<div class="store" title=${u}>${u}</div>`)}
    <div class="tasks">${t.slice(0,Se).map(u=>bn(u,i))}</div>
  </div>`}function bn(e,t){let{active:o,replicas:n,next:s}=e,r=o?[o,...n]:n,i=r.find(_=>_.role!=="standby"&&_.restore?.lag)?.restore,a=r.map(_=>`${pt[_.role]} on ${_.instance.name}`),l=t&&!r.some(_=>_.instance.id===t),u=["task",o&&"hued",s&&"moving",e.from&&"moved",l&&"dimmed"],c=()=>{P({task:e.id,tasks:null}),document.querySelector("input")?.focus()};return d`<button
    key=${`${e.id} ${o?.instance.id}`}
    class=${u.filter(Boolean).join(" ")}
    style=${{"--hue":o?.instance.hue}}
    tabindex="-1"
    title=${[`Task ${e.id}`,...a,dt(e)].join(`
`).trim()}
    onClick=${c}
  >
    ${e.id}
    <span
      >${s?[o&&Ce(o.instance),"\u203A",Ce(s)]:r.slice(0,3).map(_=>Ce(_.instance,_.role))}</span
    >
    ${i&&d`<progress max="100" value=${Te(i)} />`}
  </button>`}function vn({instances:e,streams:t},o){let n=e.slice(0,hn).map(r=>d`<button
          aria-pressed=${r.id===o}
          title="Highlight its tasks"
          onClick=${()=>P({instance:r.id===o?null:r.id})}
        >
          ${fe(r)}
        </button>`),s=t.takes_descriptions?"use Kafka Streams 4.4 or later, which describes them":d`start the server with <code>--override group.streams.topology.description.plugin.class=embedded</code>`;return d`<footer>
      <div class="choices">${n}</div>
      <div class="roles">
        ${Object.entries(pt).map(([r,i])=>d`<span class="instance"><span class="mark ${r}" />${i}</span>`)}<span
          class="instance"
          ><progress value="0.6" aria-hidden="true" />restoring</span
        >
      </div>
    </footer>
    ${!t.description&&d`<footer><span>To see processors and sink topics too, ${s}.</span></footer>`}`}var dn,_t,un,_n,hn,ht,go,gn,bo=M(()=>{"use strict";V();z();A();J();X();co();Be();ut();dn=30,_t=2e3,un=.7,_n=720,hn=16,ht=({x:e,y:t,width:o,height:n})=>({left:`${e}px`,top:`${t}px`,width:`${o}px`,height:`${n}px`});go=({arrows:e})=>d`<svg class="arrows" aria-hidden="true">
    ${e.map(({path:t,kind:o})=>d`<path d=${t} class=${o} marker-end="url(#tip)" />`)}
  </svg>`;gn=e=>e.replace(/^K(?:STREAM|TABLE)-(.+)-(\d{10})$/,(t,o,n)=>`${o.toLowerCase()} ${Number(n)}`)});var vo={};Xe(vo,{Group:()=>$n});function $n({parameters:e}){let{id:t="",q:o,skip:n,sort:s="lag"}=e,{data:r,notice:i}=I("group",{id:t,q:o,skip:n,sort:s}),a=ae(()=>new Fe,[]),l=ae(()=>r&&a.follow(r),[r]),u=d`<div class="title">
    <h1>${t}</h1>
    ${r&&[ue(r.summary.state),d`<span class="quiet">${r.summary.type} group</span>`]}
  </div>`;return r?d`
    ${u} ${i} ${xn(r,a)} ${wn(r,l)}
    ${!!l?.parts.length&&d`<${fo} app=${l} parameters=${e} />`}
    <div class="columns">
      <div>${l&&ho(l,e.task)} ${yn(r,l,s)} ${!l&&kn(r)}</div>
      <div>
        ${l&&mo(l)}
        ${r.summary.trail.length>0&&d`<${he} label="Lag" values=${r.summary.trail} />`}
        ${Sn(r,a)}
      </div>
    </div>
  `:[u,i]}function xn({summary:e,explanation:{why:t,waits:o,refused_join:n}},s){let r=e.state==="NotReady"?"bad":e.is_troubled||o.length||n?"warn":"calm",i=[...o.slice(0,mt).map(l=>`Waits for ${l}`),o.length>mt&&`and ${o.length-mt} more, which streamkeeper explain lists`,n].flatMap(l=>l?d`<li>${s.withNames(l)}</li>`:[]),a=e.is_troubled&&e.state==="Stable"&&`${e.why}.`;return d`<div class="notice ${r}">
    <b>${a||t}</b> ${a&&t}${i.length>0&&d`<ul>
        ${i}
      </ul>`}
  </div>`}function wn({summary:e},t){let{worst:o,unstable_ms:n}=e;return d`<div class="tiles">
    ${t?k("Instances",f(t.instances.length),H(e.members,"member")):k("Members",f(e.members))}
    ${k("Last rebalance",ce(e.rebalanced_ms_ago),n!=null&&`not stable for ${F(n)}`)}
    ${k("Lag",f(e.lag),e.lag==null?"no offsets are known":Ue(e.trend))}
    ${k("Partition that lags most",o?`${me(e.id,o.topic)}-${o.partition}`:"\u2013",o&&`${f(o.lag)} behind`,"text")}
  </div>`}function yn({summary:e,explanation:t,partitions:o},n,s){let r=l=>f(t.deliveries?.find(({topic:u,partition:c})=>u===l.topic&&c===l.partition)?.in_flight),i=l=>n?l.map(u=>fe(n.ofMember[u])):l.length>3?H(l.length,"member"):l.map(u=>t.members[u].client_id).join(", "),a=E(o.rows,[{title:"Partition",sort:"name",cell:l=>se(l.topic,`${me(e.id,l.topic)}-${l.partition}`)},{title:"Read by",cell:l=>l.members.length?i(l.members):d`<span class="quiet">nobody</span>`},{title:e.type==="share"?"Start offset":"Committed",kind:"number wide",cell:l=>f(l.offset)},{title:"End",kind:"number wide",cell:l=>f(l.end)},...t.deliveries?[{title:"In flight",kind:"number wide",cell:r}]:[],{title:"Lag",sort:"lag",kind:"number",cell:l=>d`<b>${f(l.lag)}</b>`},{title:"Trend",kind:"wide tight",cell:l=>_e(l.trail)}],{label:"Partitions",empty:"No partitions.",sort:s,key:l=>`${l.topic}-${l.partition}`});return y("Offsets and lag",[a,q(o)],K("Search partitions"))}function kn({summary:e,explanation:t}){let o=ke(t.members,"members"),n=r=>t.partitions?.filter(({member:i})=>i===r).map(({topic:i,partitions:a})=>d`<div>${se(i)} ${to(a)}</div>`),s=E(o.rows,[{title:"Client",cell:r=>d`${r.client_id}<small class="line">${r.id}</small>`},{title:"Host",kind:"wide",cell:r=>r.host},{title:e.type==="classic"?"Generation":"Epoch",kind:"number wide",cell:r=>r.epoch},{title:"Partitions",cell:r=>n(r.id)}],{label:"Members",empty:"No members."});return y("Members",[s,q(o,"members")])}function Sn({summary:e,explanation:{decisions:t}},o){let n=e.type==="classic"?"generation":"epoch",s=t.map(r=>d`<li>
        <small class="line" title=${pe(r.at_ms)}>${r.ago} ago · ${n} ${r.epoch}</small
        >${o.withNames(r.text)}
      </li>`);return y("Decisions",s.length?d`<ol class="timeline" tabindex="0">
          ${s}
        </ol>`:d`<p class="nothing">None since the server started.</p>`)}var mt,$o=M(()=>{"use strict";V();z();A();re();J();We();bo();Be();ut();mt=8});function xo(e){let[t,o]=C(0),n=W(null);D(()=>n.current?.focus(),[]);let r=d`<div class="choices">
    <button ref=${n} onClick=${()=>{P({before:null}),o(t+1)}}>Newest</button>
    <button onClick=${()=>P({partition:null,before:null})}>Close</button>
  </div>`;return y(`Records of partition ${e.partition}`,d`<${Mn} key=${t} ...${e} />`,r)}function Mn({topic:e,partition:t,before:o}){let{data:n,notice:s}=I("records",{topic:e,partition:t,before:o},{isOnce:!0});if(!n)return s;let r=E(n.records,[{title:"Offset",kind:"tight",cell:a=>d`${f(a.offset)} ${a.withheld&&d`<span class="state warn">${a.withheld}</span>`}`},{title:"Time",kind:"tight wide quiet",cell:a=>pe(a.timestamp_ms)},{title:"Key",cell:a=>Ge(a.key)},{title:"Value",cell:a=>Ge(a.value)},{title:"Headers",cell:Tn}],{label:"Records",empty:"No records here.",key:a=>a.offset}),i=d`<footer><span /><button onClick=${()=>P({before:n.older})}>Older</button></footer>`;return[s,r,n.older!=null&&i]}function Tn({headers:e,header_count:t}){let o=t>e.length&&d`<small>and ${f(t-e.length)} more</small>`;return[e.map(([n,s])=>d`<div>${Ge(n)}: ${Ge(s)}</div>`),o]}function Ge(e){if(!e?.bytes)return d`<i class="quiet">${e?"empty":"null"}</i>`;let t=d`${e.is_hex&&d`<small>hex </small>`}<samp>${e.text}</samp>${e.is_cut&&d`<small> … of ${N(e.bytes)}</small>`}`;return e.text.length<=200?t:d`<details>
        <summary><samp>${e.text.slice(0,80)}…</samp></summary>
        ${t}
      </details>`}var wo=M(()=>{"use strict";V();z();A();re();J();X()});var ft={};Xe(ft,{Topic:()=>Nn,Topics:()=>Pn});function Pn({parameters:{q:e,skip:t,sort:o="name"}}){let{data:n,notice:s}=I("topics",{q:e,skip:t,sort:o});if(!n)return s;let r=e?"No topic matches.":d`No topics yet. Try <code>echo hello | streamkeeper produce greetings</code>.`,i=E(n.topics.rows,[{title:"Topic",sort:"name",cell:a=>se(a.name)},{title:"Partitions",kind:"number wide",cell:a=>f(a.partitions)},{title:"Groups",kind:"number wide",cell:a=>f(a.groups)},{title:"Offsets",kind:"number wide",cell:a=>f(a.offsets)},{title:"Size",sort:"size",kind:"number",cell:a=>N(a.bytes)},{title:"Records/s",sort:"rate",kind:"number",cell:({trail:a})=>a.length?j(a[a.length-1]):"\u2013"},{title:"Trend",kind:"wide tight",cell:a=>_e(a.trail)}],{label:"Topics",empty:r,sort:o,key:a=>a.name});return d`<div class="title"><h1>Topics</h1></div>
    ${s}
    ${y(`${f(n.topics.total)} ${e?"found":"in all"}`,[i,q(n.topics)],K("Search topics"))}`}function Nn({parameters:{name:e="",skip:t,partition:o,before:n,configs:s}}){let{data:r,notice:i}=I("topic",{name:e,skip:t}),a=d`<div class="title">
    <h1>${e}</h1>
    <span class="quiet">topic ${r?.id}</span>
  </div>`;if(!r)return[a,i];let{summary:l}=r;return d`
    ${a} ${i}
    <div class="tiles">
      ${k("Partitions",f(l.partitions))} ${k("Size",N(l.bytes))}
      ${k("Offsets",f(l.offsets),"from start to end")}
      ${k("Groups",f(l.groups),"have offsets in it")}
    </div>
    ${o&&d`<${xo} key=${o} topic=${e} partition=${o} before=${n} />`}
    <div class="columns">
      <div>${En(r)} ${Ln(r)} ${Rn(r)}</div>
      <div><${he} label="Records per second" values=${l.trail} /> ${On(r,s==="all")}</div>
    </div>
  `}function En({partitions:e,no_records:t}){let o=({partition:s})=>d`<button disabled=${!!t} onClick=${()=>P({partition:s,before:null})}>Show newest</button>`,n=E(e.rows,[{title:"Partition",cell:s=>s.partition},{title:"Start",kind:"number wide",cell:s=>f(s.start)},{title:"Last stable",kind:"number wide",cell:s=>f(s.last_stable)},{title:"End",kind:"number",cell:s=>f(s.end)},{title:"Size",kind:"number",cell:s=>N(s.bytes)},{title:"Records",kind:"number",cell:o}],{label:"Partitions",empty:"None."});return y("Partitions",[n,q(e),t&&d`<footer><span>The ${t}.</span></footer>`])}function Ln({readers:e}){let t=E(e.rows,[{title:"Group",cell:o=>ye(o.id)},{title:"State",cell:o=>ue(o.state)},{title:"Lag",kind:"number",cell:o=>f(o.lag)}],{label:"Readers",empty:"No group has an offset in it.",key:o=>o.id});return y("Read by",[t,yo(e)])}function Rn({writers:e,now_ms:t}){let o=E(e.rows.toSorted((n,s)=>n.client_id.localeCompare(s.client_id)),[{title:"Client",cell:n=>n.client_id},{title:"Host",cell:n=>n.host},{title:"Last sent",kind:"number",cell:n=>ce(t-n.at_ms)}],{label:"Writers",empty:"Nobody since the server started."});return y("Written by",[o,yo(e)])}function On({configs:e},t){let n=e.filter(({name:r,is_own:i})=>t||i||Cn.includes(r)).map(({name:r,value:i,is_own:a})=>d`<div>
        <dt>${r}</dt>
        <dd>${i} ${!a&&d`<small>default</small>`}</dd>
      </div>`),s=d`<button aria-pressed=${t} onClick=${()=>P({configs:t?null:"all"})}>
    Show all
  </button>`;return y("Configs",d`<dl>${n}</dl>`,s)}var Cn,yo,gt=M(()=>{"use strict";z();A();re();J();We();X();wo();Cn=["cleanup.policy","retention.ms","retention.bytes"];yo=({total:e,rows:t})=>e>t.length&&d`<footer><span>and ${f(e-t.length)} more</span></footer>`});var So={};Xe(So,{Server:()=>jn});function jn(){let{data:e,notice:t}=I("server");if(!e)return t;let{values:o}=e.figures;return d`
    <div class="title">
      <h1>Server</h1>
      <span class="quiet">version ${e.version} · node ${e.node_id} of cluster ${e.cluster_id}</span>
    </div>
    ${t} ${He(e.shortage)}
    ${o.streamkeeper_dump_failed>0&&d`<p class="notice warn">The last dump of the state has failed. The server's log says why.</p>`}
    <div class="tiles">
      ${k("Up for",F(Date.now()-o.process_start_time_seconds*1e3),`loaded in ${qe(o.streamkeeper_load_duration_seconds)}`)}
      ${k("Free on disk",N(o.streamkeeper_disk_free_bytes),`writes stop at ${N(o.streamkeeper_disk_floor_bytes)}`,e.shortage?"bad":"")}
      ${k("Memory",N(o.process_resident_memory_bytes),"resident")}
      ${k("Connections",f(o.streamkeeper_connections),`${f(o.process_open_fds)} of ${f(o.process_max_fds)} files open`)}
    </div>
    <div class="plots">
      ${zn.map(([n,s,r])=>d`<${he} label=${s} format=${r} values=${e.rates[n]??[]} />`)}
    </div>
    <div class="columns">
      <div>${An(e.figures)}</div>
      <div>${In(e.figures)}</div>
    </div>
  `}function An({requests:e,errors:t}){let o=E(Object.entries(e),[{title:"API",cell:([s])=>s},{title:"Count",kind:"number",cell:([,s])=>f(s.count)},{title:"Mean",kind:"number wide",cell:([,s])=>bt(s)},{title:"p99",kind:"number",cell:([,s])=>vt(s)}],{label:"Requests",empty:"None."}),n=E(t,[{title:"API",cell:s=>s.api},{title:"Error",cell:s=>d`<samp>${s.error}</samp>`},{title:"Count",kind:"number",cell:s=>f(s.count)}],{label:"Errors",empty:"None."});return[y("Errors since the start",n),y("Requests since the start",o)]}function In({values:e,durations:t}){let o=t.streamkeeper_journal_sync_duration_seconds,n=t.streamkeeper_checkpoint_duration_seconds;return[y("Journal",ko({"To read at a restart":N(e.streamkeeper_journal_live_bytes),Written:N(e.streamkeeper_journal_written_bytes_total),Entries:f(e.streamkeeper_journal_entries_total),Fsyncs:f(o.count),"Fsync, mean":bt(o),"Fsync, p99":vt(o),"Fsync under way":e.streamkeeper_journal_sync_running?"yes":"no"})),y("Checkpoints",ko({Made:f(n.count),Mean:bt(n),p99:vt(n),"Under way":e.streamkeeper_checkpoint_running?"yes":"no"}))]}var zn,bt,vt,ko,Mo=M(()=>{"use strict";z();A();re();J();We();zn=[["requests","Requests per second",j],["errors","Errors per second",j],["cpu_seconds","CPU, of one core",e=>`${j(e*100)} %`],["received_bytes","Received per second",N],["sent_bytes","Sent per second",N],["journal_bytes","Journal, written per second",N]],bt=({count:e,seconds:t})=>e?qe(t/e):"\u2013",vt=({count:e,p99_seconds:t})=>e?t?`\u2264 ${qe(t)}`:"> 5 s":"\u2013",ko=e=>d`<dl>
    ${Object.entries(e).map(([t,o])=>d`<div>
          <dt>${t}</dt>
          <dd>${o}</dd>
        </div>`)}
  </dl>`});$e();V();z();Ie();re();X();V();z();A();re();J();X();var Zo=1e4,[Qo,Yo]=[300,50],en=[{title:"Group",sort:"name",cell:e=>d`${ye(e.id)}<small class="line">${e.type}</small>`},{title:"State",sort:"state",cell:e=>d`<div class="reason">
        ${ue(e.state)}<span class=${e.is_troubled?"":"quiet wide"}>${e.why}</span>
      </div>`},{title:"Members",sort:"members",kind:"number wide",cell:e=>f(e.members)},{title:"Lag",sort:"lag",kind:"number",cell:e=>f(e.lag)},{title:"Trend",kind:"wide tight",cell:e=>[_e(e.trail),Ue(e.trend)]},{title:"Last rebalance",sort:"rebalance",kind:"number wide quiet",cell:e=>ce(e.rebalanced_ms_ago)}];function no({parameters:{q:e,type:t,skip:o,sort:n="state"}}){let{data:s,notice:r}=I("groups",{q:e,type:t,skip:o,sort:n}),[i,a]=C(()=>Math.max(1,Math.ceil((innerHeight-Qo)/Yo)));if(D(()=>s&&a(1/0),[!s]),!s)return r;let{worst:l,troubled:u}=s,c=Object.values(s.by_type).reduce((p,m)=>p+m,0),_=[void 0,...Object.keys(s.by_type)].map(p=>d`<button aria-pressed=${p===t} onClick=${()=>P({type:p,skip:null})}>
        ${p??"all"} <small>${f(p?s.by_type[p]:c)}</small>
      </button>`),h=c?"No group matches.":d`No groups yet. Start an application, or try <code>streamkeeper consume TOPIC --group demo</code>.`;return d`
    <div class="title"><h1>Groups</h1></div>
    ${r} ${He(s.shortage)}
    ${s.sample_age_ms>Zo&&d`<p class="notice warn">These figures are ${F(s.sample_age_ms)} old.</p>`}
    <div class="tiles">
      ${k("Groups",f(c),H(s.members,"member"))}
      ${k("Need attention",f(u),u?"not ready, rebalancing or restoring":"all are stable or empty",u?"warn":"")}
      ${k("Total lag",f(s.lag),s.lag==null?"only the cluster knows it":"records")}
      ${k("Partition that lags most",l?se(l.topic,`${l.topic}-${l.partition}`):"\u2013",l?d`${f(l.lag)} behind in ${ye(l.group)}`:s.lag!=null&&"nothing is behind","text")}
    </div>
    <section class="card">
      <header>
        <div class="choices">${_}</div>
        ${K("Search groups and their topics")}
      </header>
      ${E(s.groups.rows.slice(0,i),en,{label:"Groups",empty:h,sort:n,key:p=>p.id})}
      ${q(s.groups)}
    </section>
  `}var qn=new Map(Object.entries({group:async()=>(await Promise.resolve().then(()=>($o(),vo))).Group,topics:async()=>(await Promise.resolve().then(()=>(gt(),ft))).Topics,topic:async()=>(await Promise.resolve().then(()=>(gt(),ft))).Topic,server:async()=>(await Promise.resolve().then(()=>(Mo(),So))).Server})),Dn=()=>d`<p class="notice bad" role="alert">The server did not send this view. Load the page again.</p>`;function Hn({view:e,parameters:t}){let o=qn.get(e),[{Shown:n},s]=C(o?{}:{Shown:no});oe(()=>{o&&eo().then(o,()=>Dn).then(i=>s({Shown:i})),document.title=`${t.id??t.name??e} \xB7 Streamkeeper`},[]),D(()=>{scrollTo(0,0),document.activeElement===document.body&&document.querySelector("main")?.focus({preventScroll:!0})},[]);let[r]=Ft(i=>console.error(i));return r?d`<p class="notice bad" role="alert">This view could not be drawn: ${String(r)}</p>`:n&&d`<${n} parameters=${t} />`}function Un(){let[e,t]=C(!0),[o,n]=C(!1);Object.assign(De,{isPaused:o,onAnswer:t});let[s,r]=o?["idle","Paused"]:e?["good","Live"]:["bad","No data"];return d`<button class="state ${s}" title=${o?"Go on":"Pause"} onClick=${()=>n(!o)}>
    ${r}
  </button>`}function To(e){try{e&&localStorage.setItem("theme",e),e??=localStorage.getItem("theme")??""}catch{}document.documentElement.style.colorScheme=e??""}function Wn(){let e=matchMedia("(prefers-color-scheme: dark)").matches?"dark":"light";To((document.documentElement.style.colorScheme||e)==="dark"?"light":"dark")}function Fn(){let[{view:e,parameters:t},o]=C(ne);oe(()=>addEventListener("hashchange",()=>o(ne())),[]);let[n,s]=C(null);D(()=>s("src/icon.svg"),[]);let r=["Groups","Topics","Server"].map(i=>{let a=i.toLowerCase();return d`<a href="#/${a}" aria-current=${a.startsWith(e)?"page":null}>${i}</a>`});return d`
    <header class="top">
      <a class="brand" href="#/groups" aria-label="Streamkeeper"><img src=${n} alt="" /><b>Streamkeeper</b></a>
      <nav>${r}</nav>
      <${Un} />
      <button class="theme" aria-label="Dark or light" title="Dark or light" onClick=${Wn} />
    </header>
    <main tabindex="-1">
      <${Hn} key=${`${e}/${t.id??t.name}`} view=${e} parameters=${t} />
    </main>
  `}addEventListener("keydown",e=>{let t=document.querySelector("input");e.key!=="/"||!t||e.target instanceof HTMLInputElement||(e.preventDefault(),t.select())});To();nt(d`<${Fn} />`,document.body);})();
